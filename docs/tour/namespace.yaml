# What each namespace of a consumer gets in the provider's cluster: docs/use/compute.md.
apiVersion: v1
kind: Namespace
metadata:
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ResourceQuota
metadata: {name: orders}
spec:
  hard: {secrets: "100", requests.cpu: "4"}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: own-namespace}
spec:
  podSelector: {}
  ingress: [{from: [{podSelector: {}}]}]
