about: Numbers of free content, through each kind of write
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
- POST $ns.example.com/v1/boats: '{"apiVersion": "$ns.example.com/v1", "kind": "Boat", "metadata": {"name": "x"}, "spec": [1e17, 1234567890123456789.0, 1e19, 0.00001, 2.5e-9, -1e20]}'
- MERGE $ns.example.com/v1/boats/x: {metadata: {labels: {a: b}}}
- APPLY $ns.example.com/v1/boats/z?fieldManager=m: '{"apiVersion": "$ns.example.com/v1", "kind": "Boat", "metadata": {"name": "z"}, "spec": [1e17, 12345678901234567890, 0.00001]}'
- GET $ns.example.com/v1/boats/z:
