about: Handshakes of WebSocket
setup:
- POST /apis/apiextensions.k8s.io/v1/customresourcedefinitions:
    metadata: {name: boats.$ns.example.com}
    spec:
      group: $ns.example.com
      scope: Namespaced
      names: {plural: boats, kind: Boat}
      versions:
      - {name: v1, served: true, storage: true, subresources: {status: {}}, schema: {openAPIV3Schema: {type: object, properties: {spec: {x-kubernetes-preserve-unknown-fields: true}, status: {x-kubernetes-preserve-unknown-fields: true}}}}}
steps:
- GET $ns.example.com/v1/boats?watch=1&timeoutSeconds=1:
  headers: {Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost"}
  only: [status]
- GET configmaps:
  headers: {Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost"}
  only: [status]
- GET nothings?watch=1:
  headers: {Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost"}
  only: [status]
- GET configmaps?watch=1&timeoutSeconds=1:
  headers: {Connection: "keep-alive, upgrade", Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost"}
  only: [status]
- GET configmaps?watch=1&timeoutSeconds=1:
  headers: {Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "8", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost"}
  only: [status]
- GET configmaps?watch=1&timeoutSeconds=1:
  headers: {Connection: Upgrade, Upgrade: websocket, Sec-WebSocket-Version: "13", Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==, Origin: "http://localhost", Authorization: Bearer wrong}
  only: [status]
