about: Apply names all that is wrong
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {a: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- APPLY $ns.example.com/v1/boats/x?fieldManager=m: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {a: text, p: 1}}
  only: [status]
- APPLY $ns.example.com/v1/boats/x?fieldManager=m: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {p: 1}}
- APPLY configmaps/a?fieldManager=m: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {k: 1}}
