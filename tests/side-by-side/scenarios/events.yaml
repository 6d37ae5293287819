about: Events in both groups, and Leases as leader election writes them
known:
  body*managedFields[*].apiVersion: shown by step 7
  body*managedFields[*].fieldsV1: shown by step 7
steps:
- POST events: {metadata: {name: a}, involvedObject: {kind: ConfigMap, name: x, namespace: $ns}, reason: Made, message: m, type: Normal, source: {component: c}, firstTimestamp: "2001-01-01T00:00:00Z", lastTimestamp: "2001-01-01T00:00:00Z", count: 1}
- GET /apis/events.k8s.io/v1/namespaces/$ns/events/a:
- POST events: {metadata: {name: b}, involvedObject: {kind: ConfigMap, name: x, namespace: other}}
- POST events: {metadata: {name: b}, involvedObject: {kind: Namespace, name: x}}
- POST events: {metadata: {name: c}, involvedObject: {kind: ConfigMap, name: x, namespace: $ns}, type: Strange}
- PATCH events/a: {count: 2, lastTimestamp: "2001-01-01T00:00:09Z"}
  headers: {Content-Type: application/strategic-merge-patch+json}
- POST /apis/events.k8s.io/v1/namespaces/$ns/events: {metadata: {name: d}, eventTime: "2001-01-01T00:00:00.000000Z", reportingController: ex.com/c, reportingInstance: i, action: Act, reason: R, type: Normal, regarding: {kind: ConfigMap, name: x, namespace: $ns}, note: n}
- POST /apis/events.k8s.io/v1/namespaces/$ns/events: {metadata: {name: e}, regarding: {kind: ConfigMap, name: x, namespace: $ns}}
- GET events/d:
- GET events?fieldSelector=involvedObject.name=x,reason=R:
- GET events?fieldSelector=regarding.name=x:
- GET /apis/events.k8s.io/v1/namespaces/$ns/events?fieldSelector=regarding.name=x,type=Normal:
- MERGE /apis/events.k8s.io/v1/namespaces/$ns/events/d: {note: changed}
- MERGE /apis/events.k8s.io/v1/namespaces/$ns/events/d: {series: {count: 2, lastObservedTime: "2001-01-01T00:00:01.000000Z"}}
- POST /apis/coordination.k8s.io/v1/namespaces/$ns/leases: {metadata: {name: a}, spec: {holderIdentity: me, leaseDurationSeconds: 15, acquireTime: "2001-01-01T00:00:00.000000Z", renewTime: "2001-01-01T00:00:00.123456Z", leaseTransitions: 0}}
  save: {version: body.metadata.resourceVersion}
- PUT /apis/coordination.k8s.io/v1/namespaces/$ns/leases/a: {metadata: {name: a, resourceVersion: $version}, spec: {holderIdentity: me, leaseDurationSeconds: 15, renewTime: "2001-01-01T00:00:01.000000Z"}}
- PUT /apis/coordination.k8s.io/v1/namespaces/$ns/leases/a: {metadata: {name: a, resourceVersion: $version}, spec: {holderIdentity: other}}
- POST /apis/coordination.k8s.io/v1/namespaces/$ns/leases: {metadata: {name: b}, spec: {leaseDurationSeconds: 0, leaseTransitions: -1, strategy: Wrong}}
- POST /apis/coordination.k8s.io/v1/namespaces/$ns/leases: {metadata: {name: b}, spec: {renewTime: "2001-01-01T00:00:01Z"}}
- POST /apis/coordination.k8s.io/v1/namespaces/$ns/leases: {metadata: {name: b}, spec: {renewTime: "2001-01-01T00:00:01.5Z"}}
- POST /apis/coordination.k8s.io/v1/namespaces/$ns/leases: {metadata: {name: c}}
