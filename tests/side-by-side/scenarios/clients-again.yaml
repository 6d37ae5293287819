about: A definition without a singular name is written again
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, properties: {spec: {x-kubernetes-preserve-unknown-fields: true}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- GET /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.$ns.example.com:
  only: [status, body.metadata.resourceVersion]
- MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.$ns.example.com: {}
  only: [status, body.metadata.resourceVersion]
- MERGE /apis/apiextensions.k8s.io/v1/customresourcedefinitions/boats.$ns.example.com: {spec: {names: {singular: null, listKind: null}}}
  only: [status, body.metadata.resourceVersion]
