# Three brokers and two controllers on an NFS export: set server and path in ../../components/volume-nfs/volume.yaml.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - ../../base
components:
  - ../../components/brokers
  - ../../components/volume-nfs
  - ../../components/check-volume
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
