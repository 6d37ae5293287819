about: Forms of the parameter timeout
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- GET configmaps/a?timeout=1m30s:
  only: [status, headers, body.message]
- GET configmaps/a?timeout=1.5h:
  only: [status, headers, body.message]
- GET configmaps/a?timeout=30:
  only: [status, headers, body.message]
- GET configmaps/a?timeout=0:
  only: [status, headers, body.message]
- GET configmaps/a?timeout=:
  only: [status, headers, body.message]
- GET configmaps/a?timeout=1d:
  only: [status, headers, body.message]
- GET /api?timeout=x:
  only: [status, headers, body.message]
- GET configmaps?watch=1&timeoutSeconds=1&timeout=x:
  only: [status, headers, body.message]
