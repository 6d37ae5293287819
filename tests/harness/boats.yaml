# The API of an imagined operator. A test plays that operator, and the policy stands in for its webhook.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: boats.sea.example.com}
spec:
  group: sea.example.com
  scope: Namespaced
  names: {plural: boats, kind: Boat}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          spec:
            type: object
            properties:
              size: {type: integer}
              crew: {type: integer, default: 1}
              secretName: {type: string}
              configMapRef: {type: object, properties: {name: {type: string}}}
              source: {type: object, properties: {namespace: {type: string}}}
              cargo: {type: object, x-kubernetes-preserve-unknown-fields: true}
          status:
            type: object
            required: [phase]
            properties:
              phase: {type: string}
              observedGeneration: {type: integer}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sails.sea.example.com}
spec:
  group: sea.example.com
  scope: Namespaced
  names: {plural: sails, kind: Sail}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: nets.sea.example.com}
spec:
  group: sea.example.com
  scope: Namespaced
  names: {plural: nets, kind: Net}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: harbours.sea.example.com}
spec:
  group: sea.example.com
  scope: Cluster
  names: {plural: harbours, kind: Harbour}
  versions:
  - {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: boats}
spec:
  matchConstraints:
    resourceRules: [{apiGroups: [sea.example.com], apiVersions: [v1], resources: [boats], operations: [CREATE, UPDATE]}]
  validations: [{expression: "object.?spec.?size.orValue(0) >= 0", message: a boat has no negative size}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: boats}
spec: {policyName: boats, validationActions: [Deny]}
