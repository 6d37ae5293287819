about: Kinds of the items of lists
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
- POST secrets: {metadata: {name: s}}
steps:
- GET $ns.example.com/v1/boats:
- GET secrets:
- DELETE secrets:
- DELETE $ns.example.com/v1/boats:
