about: Fields that the server drops, empties or adds, and who owns them
steps:
- POST coordination.k8s.io/v1/leases: {metadata: {name: a}, spec: {holderIdentity: a, strategy: OldestEmulationVersion, preferredHolder: b}}
- MERGE coordination.k8s.io/v1/leases/a: {spec: {holderIdentity: b, preferredHolder: c}}
  only: [status, body.spec]
- APPLY rbac.authorization.k8s.io/v1/roles/a?fieldManager=one: &role {apiVersion: rbac.authorization.k8s.io/v1, kind: Role, metadata: {name: a}, rules: []}
- APPLY rbac.authorization.k8s.io/v1/roles/a?fieldManager=one: *role
  only: [status, body.rules]
- POST /api/v1/namespaces: {metadata: {name: $ns-a}, spec: {finalizers: [ex.com/f]}, status: {phase: Terminating}}
- POST serviceaccounts: {metadata: {name: a}, secrets: [{name: a, namespace: b}]}
- POST resourcequotas: {metadata: {name: a}, spec: {hard: {count/leases.coordination.k8s.io: "5"}}, status: {hard: {pods: "1"}}}
- APPLY configmaps/kube-root-ca.crt?fieldManager=one: {apiVersion: v1, kind: ConfigMap, metadata: {name: kube-root-ca.crt}, data: {ca.crt: x}}
  until: {status: 409}
  only: [status, "body.details.causes[0]"]
- POST configmaps: {metadata: {name: one}}
  save: {one: body.metadata.uid}
- POST configmaps: {metadata: {name: two}}
  save: {two: body.metadata.uid}
- POST configmaps:
    metadata: {name: owned, ownerReferences: [{apiVersion: v1, kind: ConfigMap, name: one, uid: $one}, {apiVersion: v1, kind: ConfigMap, name: two, uid: $two}]}
  only: [status]
- DELETE configmaps/one: {propagationPolicy: Orphan}
  only: [status]
- GET configmaps/one:
  until: {status: 404}
- GET configmaps/owned:
- POST /apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations?dryRun=All:
    metadata: {name: $ns}
    webhooks:
    - {name: a.example.com, sideEffects: Some, admissionReviewVersions: [v1], clientConfig: {url: $hook},
       matchConditions: [{name: a, expression: "1"}, {name: b, expression: "int('x') > 0"}]}
