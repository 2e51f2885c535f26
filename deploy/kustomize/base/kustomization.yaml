# The controller, what it may do, the volume that it shares with the brokers, and who may talk to whom. Brokers come from
# ../components/brokers, or from a KafkaCluster (../components/operated). The CRDs are for a whole Kubernetes cluster: ../../crds.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - namespace.yaml
  - cluster-name.yaml
  - service-accounts.yaml
  - role.yaml
  - controller.yaml
  - volume-claim.yaml
  - network-policies.yaml
labels:
  - pairs:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      kaas.dev/cluster: kaas
    includeSelectors: false
    includeTemplates: true
configurations:
  - images.yaml
  - references.yaml
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
