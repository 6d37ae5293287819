about: The last bookmark of a custom kind, and of metadata only
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, properties: {spec: {x-kubernetes-preserve-unknown-fields: true}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: x}, spec: {}}
  save: {first: body.metadata.resourceVersion}
- POST $ns.example.com/v1/boats: {apiVersion: $ns.example.com/v1, kind: Boat, metadata: {name: z}, spec: {}}
steps:
- GET $ns.example.com/v1/boats?watch=1&timeoutSeconds=4&allowWatchBookmarks=true&resourceVersion=$first:
  later: true
  only: [status, "body[BOOKMARK]", "body[ADDED*.name", "body[ERROR]"]
- GET $ns.example.com/v1/boats?watch=1&timeoutSeconds=4&allowWatchBookmarks=true&resourceVersion=$first:
  headers: {Accept: "application/json;as=PartialObjectMetadata;v=v1;g=meta.k8s.io"}
  only: [status, "body[BOOKMARK]", "body[ADDED*.name", "body[ERROR]"]
