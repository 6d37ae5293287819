about: Tokens of service accounts - who they are, what they may, and their end
steps:
- POST serviceaccounts: {metadata: {name: robot}}
- POST serviceaccounts/robot/token: {spec: {expirationSeconds: 3600}}
  save: {token: body.status.token}
  only: [status, body.kind, body.spec.expirationSeconds]
- POST /apis/authentication.k8s.io/v1/tokenreviews: {spec: {token: $token}}
  only: [status, body.status]
  known: {body.status.audiences: each server has its own name, "body.status.user.extra.authentication.kcp.io/cluster-name": as in kcp}
- POST /apis/authentication.k8s.io/v1/selfsubjectreviews: {}
  headers: {Authorization: Bearer $token}
  only: [status, body.status, body.message]
  known: {"body.status.userInfo.extra.authentication.kcp.io/cluster-name": as in kcp}
- GET configmaps:
  headers: {Authorization: Bearer $token}
- GET /version:
  headers: {Authorization: Bearer $token}
  only: [status]
- GET /apis:
  headers: {Authorization: Bearer $token}
  only: [status]
- POST /apis/rbac.authorization.k8s.io/v1/namespaces/$ns/roles: {metadata: {name: reader}, rules: [{apiGroups: [""], resources: [configmaps], verbs: [get, list]}]}
- POST /apis/rbac.authorization.k8s.io/v1/namespaces/$ns/rolebindings: {metadata: {name: reader}, roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: reader}, subjects: [{kind: ServiceAccount, name: robot, namespace: $ns}]}
  pause: 1
- GET configmaps?labelSelector=none:
  headers: {Authorization: Bearer $token}
- DELETE serviceaccounts/robot:
- POST /apis/authentication.k8s.io/v1/tokenreviews: {spec: {token: $token}}
  until: {body.status.error: "*"}
  only: [status, body.status.authenticated]
- POST /apis/authentication.k8s.io/v1/tokenreviews: {spec: {}}
- POST /apis/authorization.k8s.io/v1/selfsubjectrulesreviews: {spec: {namespace: $ns}}
  only: [status, headers, body.kind, body.status.incomplete]
