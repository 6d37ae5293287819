about: Bounds, enums and defaults of a schema come back, and writing them again changes nothing
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {a: {type: number, minimum: -9223372036854775000, maximum: 100000000000000000000}, b: {type: integer, maximum: 18014398509481985, enum: [9007199254740993]}, c: {type: number, multipleOf: 0.000001, maximum: 18446744073709551615}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- GET /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.$ns.example.com:
  only: [body.spec, body.metadata.generation]
- MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.$ns.example.com: {}
  only: [body.spec, body.metadata.generation, body.metadata.resourceVersion]
