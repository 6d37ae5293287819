about: Deleting collections by selector, version and limit
steps:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
- POST configmaps: {metadata: {name: b, labels: {app: x}}}
- POST configmaps: {metadata: {name: c, labels: {app: z}}}
- GET configmaps?labelSelector=app:
  only: &names [status, "body.items*.metadata.name", "body.items*.metadata.deletionTimestamp"]
  save: {before: body.metadata.resourceVersion}
- POST configmaps: {metadata: {name: d, labels: {app: x}}}
- DELETE configmaps?labelSelector=app=x&dryRun=All:
- DELETE configmaps?labelSelector=app=x&resourceVersion=$before&resourceVersionMatch=Exact&dryRun=All:
- DELETE configmaps?labelSelector=app=x&resourceVersion=$before&resourceVersionMatch=Exact: {kind: DeleteOptions, apiVersion: v1}
- GET configmaps?labelSelector=app:
  only: *names
- DELETE configmaps?fieldSelector=metadata.name=c:
- DELETE configmaps?labelSelector=app=none:
- DELETE configmaps?labelSelector=a%3D%3D%3Db:
- DELETE configmaps?fieldSelector=data.x=c:
- POST configmaps: {metadata: {name: e, labels: {app: y}, finalizers: ["ex.com/f"]}}
- POST configmaps: {metadata: {name: f, labels: {app: y}}}
- POST configmaps: {metadata: {name: g, labels: {app: y}}}
- DELETE configmaps?labelSelector=app=y&limit=1:
- GET configmaps?labelSelector=app:
  only: *names
- DELETE configmaps?labelSelector=app=y: {preconditions: {uid: 11111111-1111-1111-1111-111111111111}}
- DELETE configmaps?labelSelector=app=y: {propagationPolicy: Background}
- GET configmaps?labelSelector=app:
  only: *names
- DELETE /api/v1/configmaps:
- DELETE /api/v1/namespaces:
- DELETE secrets:
