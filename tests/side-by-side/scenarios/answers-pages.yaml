about: What a page says of the rest
setup:
- POST secrets: {metadata: {name: s$turn}}
  times: 4
  save: {last: body.metadata.resourceVersion}
steps:
- GET secrets?limit=3:
  only: [status, body.metadata]
- GET secrets?limit=3&resourceVersion=$last&resourceVersionMatch=Exact:
  only: [status, body.metadata]
- GET secrets?limit=3&resourceVersion=$last&resourceVersionMatch=NotOlderThan:
  only: [status, body.metadata]
- GET secrets?limit=3&labelSelector=!a:
  only: [status, body.metadata]
