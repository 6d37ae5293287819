about: Refusals in a deprecated version
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, deprecated: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {a: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- GET $ns.example.com/v1/boats/none:
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {a: text, typo: 1}}
- DELETE $ns.example.com/v1/boats/none:
