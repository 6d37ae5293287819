about: Field validation of patches, and writes without a name
setup:
- POST configmaps: {metadata: {name: a}, data: {k: v}}
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {x-kubernetes-preserve-unknown-fields: true}}}}}]
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: a}}
steps:
- JSONPATCH configmaps/a: [{op: add, path: /data/b, value: b, valeu: c}, {op: add, path: /z, value: 1}, {op: add, path: /b, value: 1}]
- JSONPATCH configmaps/a?fieldValidation=Strict: [{op: add, path: /data/c, value: b, valeu: c}]
- JSONPATCH configmaps/a?fieldValidation=Strict: '[{"op": "add", "op": "add", "path": "/z", "value": 1}]'
- JSONPATCH configmaps/a?fieldValidation=Ignore: [{op: add, path: /data/d, value: b, valeu: c}]
- JSONPATCH configmaps/a?fieldValidation=Ignore: {op: add}
- JSONPATCH configmaps/a: [{op: add, path: 5}]
- JSONPATCH configmaps/a: [5]
- JSONPATCH $ns.example.com/v1/boats/a: [{op: add, path: /z, value: 1, form: x}, {op: add, path: /metadata/b, value: 1}]
- MERGE configmaps/a?fieldValidation=Strict: '{"data": {"e": "1", "e": "2"}, "z": 1}'
- MERGE configmaps/a: '{"z": 1, "data": {"e": "1", "e": "2"}, "metadata": {"y": 1}, "b": 1}'
- MERGE $ns.example.com/v1/boats/a: '{"spec": {"a": 1e400}}'
- MERGE $ns.example.com/v1/boats/a?fieldValidation=Strict: '{"spec": {"a": 1, "a": 2}}'
- STRATEGIC configmaps/a: '{"z": 1, "data": {"f": "1", "f": "2"}, "b": 1}'
- STRATEGIC configmaps/a?fieldValidation=Strict: '{"data": {"g": "1", "g": "2"}}'
  only: [status, body.reason, "body.details.causes[0].field"]
- APPLY configmaps/a?fieldManager=one: "a: {b"
- PUT configmaps: {metadata: {name: a}}
- MERGE configmaps: {}
- MERGE /api/v1/configmaps: {}
- PUT /api/v1/namespaces: {metadata: {name: a}}
- PUT $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: a}}
  only: [status]
- MERGE $ns.example.com/v1/boats: {}
  only: [status]
- PUT /apis/$ns.example.com/v1/boats: {}
  only: [status]
