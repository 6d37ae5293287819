about: Credentials that are wrong, missing or of a stranger, and methods that are not there
steps:
- GET configmaps:
  headers: {Authorization: Bearer wrong}
- GET configmaps:
  headers: {Authorization: null}
- GET /version:
  headers: {Authorization: null}
  only: [status]
- GET configmaps:
  stranger: true
  only: [status]
- GET configmaps:
  stranger: true
  headers: {Authorization: null}
- GET configmaps:
  headers: {Impersonate-User: somebody}
- GET configmaps:
  headers: {Impersonate-Group: some}
- GET configmaps?watch=1&timeoutSeconds=1:
  headers: {Origin: "http://localhost", Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==}
  only: [status]
- OPTIONS configmaps:
- HEAD configmaps:
- TRACE configmaps:
- BREW configmaps:
- PUT configmaps: {}
- POST /version: {}
- GET /api/v1/proxy/x:
