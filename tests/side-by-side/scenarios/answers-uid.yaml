about: Another object's uid in writes of a custom kind
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, properties: {spec: {x-kubernetes-preserve-unknown-fields: true}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {}}
steps:
- MERGE $ns.example.com/v1/boats/x: {metadata: {uid: 11111111-1111-1111-1111-111111111111}}
- MERGE $ns.example.com/v1/boats/x/status: {metadata: {uid: 11111111-1111-1111-1111-111111111111}}
  only: [status]
- DELETE $ns.example.com/v1/boats/x: {preconditions: {uid: 11111111-1111-1111-1111-111111111111}}
- APPLY $ns.example.com/v1/boats/z?fieldManager=m: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: z, uid: 11111111-1111-1111-1111-111111111111}, spec: {}}
