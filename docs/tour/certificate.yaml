apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: www
spec:
  secretName: www
  dnsNames: [www.example.com]
  issuerRef: {name: tour}
