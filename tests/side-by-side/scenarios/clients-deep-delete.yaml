about: A deep object with a finalizer is deleted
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
- POST $ns.example.com/v1/boats: '{"apiVersion": "$ns.example.com/v1", "kind": "Boat", "metadata": {"name": "x", "finalizers": ["a.b/c"]}, "spec": {"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":{"x":1}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}}'
  only: [status, headers, body.message]
- DELETE $ns.example.com/v1/boats/x:
  only: [status, headers, body.message]
- JSONPATCH $ns.example.com/v1/boats/x: [{op: remove, path: /metadata/finalizers}]
  only: [status, headers, body.message]
- GET $ns.example.com/v1/boats/x:
  only: [status, headers, body.message]
