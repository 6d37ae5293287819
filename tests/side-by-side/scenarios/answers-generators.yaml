about: The parts of OpenAPI that only generators of clients read
steps:
- GET /openapi/v3/api:
  only: &operations [status, body.paths*operationId, body.paths*tags, body.paths*200.content.application/json.schema, body.components.schemas*required]
- GET /openapi/v3/apis:
  only: *operations
- GET /openapi/v3/apis/coordination.k8s.io:
  only: *operations
- GET /openapi/v3/apis/rbac.authorization.k8s.io/v1:
  only: [status, body.paths*operationId, body.paths*tags, body.paths*/watch/*200.content.application/json.schema]
- GET /api/v1/watch/namespaces/$ns/configmaps/none?timeoutSeconds=1:
  only: [status]
