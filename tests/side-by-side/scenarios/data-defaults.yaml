about: Defaults of a version that is not stored, with a webhook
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
      - {name: v2, served: true, storage: false, schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {b: {type: integer, default: 7}, c: {type: integer}}}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {c: 1}}
- GET $ns.example.com/v2/boats/x:
- GET $ns.example.com/v2/boats:
  only: [body.items]
- GET $ns.example.com/v2/boats?watch=1&timeoutSeconds=1:
- MERGE $ns.example.com/v2/boats/x: {spec: {c: 2}}
- GET $ns.example.com/v1/boats/x:
