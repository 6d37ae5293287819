about: Refused writes have their warnings
setup:
- POST configmaps: {metadata: {name: a, labels: {app: x}}}
  save: {first: body.metadata.resourceVersion}
steps:
- POST configmaps: {metadata: {name: a}, typo: 1}
- PUT configmaps/none: {metadata: {name: none}, typo: 1}
- PUT configmaps/a: {metadata: {name: a, resourceVersion: "1"}, typo: 1}
- MERGE configmaps/a: {data: {"a b": c}, typo: 1}
- STRATEGIC configmaps/a: {data: {"a b": c}, typo: 1}
