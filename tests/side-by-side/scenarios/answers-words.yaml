about: The words that scripts search for
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- GET secrets/none:
- POST configmaps: {metadata: {name: a}}
- POST /api/v1/namespaces/nowhere/configmaps: {metadata: {name: a}}
- DELETE configmaps/a: {preconditions: {resourceVersion: "1"}}
- PUT configmaps/a: {metadata: {name: b}}
- POST configmaps: {metadata: {name: b, namespace: other}}
- POST configmaps: {}
