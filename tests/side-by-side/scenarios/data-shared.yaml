about: Two managers share a field in two versions, and leave one after the other
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      conversion: {strategy: Webhook, webhook: {clientConfig: {url: $hook/convert, caBundle: $ca}, conversionReviewVersions: [v1]}}
      versions:
      - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {a: {type: integer}, c: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
      - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {b: {type: integer}, c: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- APPLY $ns.example.com/v1/boats/x?fieldManager=one: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {a: 1}}
- APPLY $ns.example.com/v2/boats/x?fieldManager=two: {apiVersion: $ns.example.com/v2, kind: Boat, metadata: {name: x}, spec: {b: 1}}
- APPLY $ns.example.com/v1/boats/x?fieldManager=one: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {c: 1}}
- APPLY $ns.example.com/v2/boats/x?fieldManager=two: {apiVersion: $ns.example.com/v2, kind: Boat, metadata: {name: x}, spec: {c: 1}}
