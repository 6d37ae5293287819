about: Items of a list that has another name in each version
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      conversion: {strategy: Webhook, webhook: {clientConfig: {url: $hook/convert, caBundle: $ca}, conversionReviewVersions: [v1]}}
      versions:
      - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {a: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object, required: [name], properties: {name: {type: string}, size: {type: integer}}}}, c: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
      - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {b: {type: array, x-kubernetes-list-type: map, x-kubernetes-list-map-keys: [name], items: {type: object, required: [name], properties: {name: {type: string}, size: {type: integer}}}}, c: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- APPLY $ns.example.com/v1/boats/x?fieldManager=one: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {a: [{name: p, size: 1}, {name: q}]}}
- APPLY $ns.example.com/v2/boats/x?fieldManager=two: {apiVersion: $ns.example.com/v2, kind: Boat, metadata: {name: x}, spec: {b: [{name: r}]}}
- APPLY $ns.example.com/v2/boats/x?fieldManager=two: {apiVersion: $ns.example.com/v2, kind: Boat, metadata: {name: x}, spec: {b: [{name: p, size: 2}]}}
- APPLY $ns.example.com/v2/boats/x?fieldManager=one: {apiVersion: $ns.example.com/v2, kind: Boat, metadata: {name: x}, spec: {b: [{name: q}]}}
