about: Lists with limits, versions and what is wrong with them
steps:
- POST secrets: {metadata: {name: a, labels: {app: x}}, type: ex.com/a}
  save: {first: body.metadata.resourceVersion}
- POST secrets: {metadata: {name: b, labels: {app: x, tier: web}}, type: ex.com/b}
- POST secrets: {metadata: {name: c}}
- POST secrets: {metadata: {name: d}}
- GET secrets:
- GET secrets?limit=2:
  save: {next: body.metadata.continue, version: body.metadata.resourceVersion}
- POST secrets: {metadata: {name: bb}}
- GET secrets?limit=1&continue=$next:
- GET secrets?continue=$next:
- GET secrets?limit=1&labelSelector=app=x:
- GET secrets?continue=$next&resourceVersion=5:
- GET secrets?continue=garbage:
- GET secrets?limit=-1:
- GET secrets?limit=x:
- GET secrets?resourceVersion=0:
  only: [status, body.kind, body.message]
- GET secrets?resourceVersion=$version&resourceVersionMatch=Exact:
- GET secrets?resourceVersion=$version&resourceVersionMatch=NotOlderThan:
- GET secrets?resourceVersion=$version&limit=1:
- GET secrets?resourceVersionMatch=Exact:
- GET secrets?resourceVersion=0&resourceVersionMatch=Exact:
- GET secrets?resourceVersion=5&resourceVersionMatch=Wrong:
- GET secrets?resourceVersion=abc:
- GET secrets?resourceVersion=999999999&resourceVersionMatch=NotOlderThan:
- GET secrets?resourceVersion=999999999&resourceVersionMatch=Exact:
- GET secrets/a?resourceVersion=999999999:
- GET secrets/a?resourceVersion=0:
  only: [status, body.metadata.name]
- GET secrets/a?resourceVersion=abc:
  known: {status: "the client is wrong, not the server", body: "the client is wrong, not the server"}
- GET /api/v1/secrets?fieldSelector=metadata.namespace=$ns&limit=2:
- GET /api/v1/namespaces/nowhere/secrets:
- GET secrets/none:
- GET secrets/:
- GET secrets?sendInitialEvents=true:
