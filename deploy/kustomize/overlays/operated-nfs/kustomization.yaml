# As three-brokers-nfs, with brokers by a KafkaCluster: set server and path in ../../components/volume-nfs/volume.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - ../../base
components:
  - ../../components/operated
  # A controller that creates pods can have any Secret mounted anyway.
  - ../../components/secrets
  - ../../components/volume-nfs
configurations:
  - images.yaml
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
