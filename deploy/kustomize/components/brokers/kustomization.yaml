# Brokers as plain objects, for those who do not want a KafkaCluster to make them.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - statefulset.yaml
  - services.yaml
  - disruption-budget.yaml
labels:
  - pairs:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      kaas.dev/cluster: kaas
    includeSelectors: false
    includeTemplates: true
patches:
  # There is no KafkaCluster to say this.
  - target:
      kind: Deployment
      name: kaas-controller
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --topic-deletion-policy=Delete
