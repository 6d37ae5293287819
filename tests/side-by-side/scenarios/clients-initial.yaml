about: Initial events that are declined, or not marked
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- GET configmaps?watch=1&timeoutSeconds=1&labelSelector=app&sendInitialEvents=false&resourceVersionMatch=NotOlderThan:
  only: [status, "body[BOOKMARK]", "body[ADDED*.name", "body[ERROR]"]
- GET configmaps?watch=1&timeoutSeconds=1&labelSelector=app&resourceVersion=0:
  only: [status, "body[BOOKMARK]", "body[ADDED*.name", "body[ERROR]"]
- GET configmaps?watch=1&timeoutSeconds=1&labelSelector=app&sendInitialEvents=true&resourceVersionMatch=NotOlderThan:
  only: [status, "body[BOOKMARK]", "body[ADDED*.name", "body[ERROR]"]
