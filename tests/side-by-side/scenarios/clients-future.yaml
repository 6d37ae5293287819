about: Reads of a version that is not there yet
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- GET configmaps?watch=1&timeoutSeconds=5&resourceVersion=99999999:
  later: true
  only: [status, body.reason, "body[ERROR].object.code"]
- GET configmaps?resourceVersion=99999999:
  later: true
  only: [status, body.reason, "body[ERROR].object.code"]
- GET configmaps/a?resourceVersion=99999999:
  later: true
  only: [status, body.reason, "body[ERROR].object.code"]
- GET configmaps?watch=1&timeoutSeconds=5&sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan&resourceVersion=99999999:
  later: true
  only: [status, body.reason, "body[ERROR].object.code"]
