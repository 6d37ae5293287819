apiVersion: cloud.example.com/v1
kind: Flavor
metadata:
  name: small
  labels: {public: "true"}
spec: {cores: 2}
---
apiVersion: cloud.example.com/v1
kind: Flavor
metadata:
  name: large
spec: {cores: 64}
---
apiVersion: cache.kcp.io/v1alpha1
kind: ClusterCachedResource
metadata:
  name: flavors
spec:
  group: cloud.example.com
  version: v1
  resource: flavors
  labelSelector:
    matchLabels: {public: "true"}
---
apiVersion: cache.kcp.io/v1alpha1
kind: ClusterCachedResourceEndpointSlice
metadata:
  name: flavors
spec:
  clusterCachedResource: {name: flavors}
  export: {name: cloud}
