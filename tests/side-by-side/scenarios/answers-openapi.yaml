about: Schemas of OpenAPI v3
steps:
- GET /openapi/v3/apis/coordination.k8s.io/v1:
  only: [status, body.components.schemas.io.k8s.api.coordination]
- GET /openapi/v3/apis/rbac.authorization.k8s.io/v1:
  only: [status, body.components.schemas.io.k8s.api.rbac]
- GET /openapi/v3/api/v1:
  only: [status, body.components.schemas.io.k8s.api.core.v1.NamespaceStatus, body.components.schemas.io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta]
