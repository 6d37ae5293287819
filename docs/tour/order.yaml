apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: www
spec:
  secretName: www
  dnsNames: [shop.example.com]
  issuerRef: {kind: ClusterIssuer, name: company}
