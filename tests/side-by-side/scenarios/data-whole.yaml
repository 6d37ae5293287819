about: JSON patches of the whole document
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- JSONPATCH configmaps/a: [{op: add, path: "", value: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}}]
- JSONPATCH configmaps/a: [{op: remove, path: ""}]
- JSONPATCH configmaps/a: [{op: copy, path: "", from: /metadata}]
- JSONPATCH configmaps/a: [{op: test, path: "", value: {}}]
- JSONPATCH configmaps/a: [{op: replace, path: "", value: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}}]
- GET configmaps/a:
