# For TLS listeners, and KafkaUsers with a password or certificate. Keep no other Secrets in the namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: Role
      name: kaas-controller
    patch: |-
      - op: add
        path: /rules/3
        value: { apiGroups: [""], resources: [secrets], verbs: [get, create, update, delete] }
