about: Writes to a namespaced kind without a namespace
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
- PUT /apis/$ns.example.com/v1/boats/x: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {}}
  only: [status]
- MERGE /apis/$ns.example.com/v1/boats/x/status: {}
  only: [status]
- DELETE /apis/$ns.example.com/v1/boats?labelSelector=a:
  only: [status]
- MERGE /apis/$ns.example.com/v1/boats: {}
  only: [status]
- DELETE /api/v1/secrets:
  only: [status]
