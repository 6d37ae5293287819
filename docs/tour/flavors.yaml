apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: flavors.cloud.example.com
spec:
  group: cloud.example.com
  scope: Cluster
  names: {plural: flavors, kind: Flavor}
  versions:
    - name: v1
      served: true
      storage: true
      additionalPrinterColumns:
        - {name: Cores, type: integer, jsonPath: .spec.cores}
      schema:
        openAPIV3Schema:
          type: object
          properties:
            spec:
              type: object
              properties:
                cores: {type: integer}
