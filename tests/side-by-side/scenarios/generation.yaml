about: When the generation of an object rises, and what a namespace with custom resources says while it ends
known:
  body*managedFields: shown by the scenario `managers`
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions: {metadata: {name: plains.$ns.example.com}, spec: {group: $ns.example.com, scope: Namespaced, names: {plural: plains, kind: Plain}, versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions: {metadata: {name: fleets.$ns.example.com}, spec: {group: $ns.example.com, scope: Cluster, names: {plural: fleets, kind: Fleet}, versions: [{name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}
steps:
- POST $ns.example.com/v1/plains: {apiVersion: $ns.example.com/v1, kind: Plain, metadata: {name: a, generation: 5}, spec: 1, status: 1}
- MERGE $ns.example.com/v1/plains/a: {status: 2}
- MERGE $ns.example.com/v1/plains/a: {metadata: {labels: {a: b}}}
- MERGE $ns.example.com/v1/plains/a: {other: {x: 1}}
- MERGE $ns.example.com/v1/plains/a: {metadata: {generation: 99}}
- MERGE $ns.example.com/v1/plains/a: {metadata: {finalizers: ["ex.com/f"]}}
- DELETE $ns.example.com/v1/plains/a:
- MERGE $ns.example.com/v1/plains/a: {metadata: {finalizers: null}}
  known: &last {"body*resourceVersion": shown by the scenario `delete`}
- POST /apis/$ns.example.com/v1/fleets: {apiVersion: $ns.example.com/v1, kind: Fleet, metadata: {name: a}, spec: 1, status: 1}
- MERGE /apis/$ns.example.com/v1/fleets/a: {spec: 2, status: 5}
- MERGE /apis/$ns.example.com/v1/fleets/a/status: {spec: 3, status: 5}
- MERGE /apis/$ns.example.com/v1/fleets/a: {other: 1}
- GET /apis/$ns.example.com/v1/namespaces/$ns/fleets/a:
  only: [status]
- POST /apis/$ns.example.com/v1/fleets: {apiVersion: $ns.example.com/v1, kind: Fleet, metadata: {name: b, namespace: $ns}}
- MERGE limitranges/none: {}
- POST /api/v1/namespaces: {metadata: {name: $ns-a}}
- POST /apis/$ns.example.com/v1/namespaces/$ns-a/plains: {apiVersion: $ns.example.com/v1, kind: Plain, metadata: {name: held, finalizers: ["ex.com/f"]}}
- POST /apis/$ns.example.com/v1/namespaces/$ns-a/plains: {apiVersion: $ns.example.com/v1, kind: Plain, metadata: {name: also, finalizers: ["ex.com/f", "ex.com/g"]}}
- DELETE /api/v1/namespaces/$ns-a:
- GET /api/v1/namespaces/$ns-a:
  until: {"body.status.conditions[NamespaceFinalizersRemaining].status": "True"}
- DELETE /apis/$ns.example.com/v1/namespaces/$ns-a/plains:
- MERGE /apis/$ns.example.com/v1/namespaces/$ns-a/plains/held: {metadata: {finalizers: null}}
  known: *last
- MERGE /apis/$ns.example.com/v1/namespaces/$ns-a/plains/also: {metadata: {finalizers: null}}
  known: *last
- GET /api/v1/namespaces/$ns-a:
  until: {status: 404}
