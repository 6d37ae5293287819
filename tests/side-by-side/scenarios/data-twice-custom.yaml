about: Keys twice in a custom kind, and in patches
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
- POST $ns.example.com/v1/boats: '{"apiVersion": "$ns.example.com/v1", "kind": "Boat", "metadata": {"name": "x"}, "spec": {"a": {"p": 1}, "a": {"q": 1}}}'
- MERGE $ns.example.com/v1/boats/x: '{"spec": {"b": 1}, "spec": {"c": 1}}'
- APPLY $ns.example.com/v1/boats/z?fieldManager=m: '{"apiVersion": "$ns.example.com/v1", "kind": "Boat", "metadata": {"name": "z"}, "spec": {"a": {"p": 1}, "a": {"q": 1}}}'
