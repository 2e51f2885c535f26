# Three brokers and two controllers on Amazon EFS: see ../../components/volume-efs for what is yours to set.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - ../../base
components:
  - ../../components/brokers
  - ../../components/volume-efs
  - ../../components/check-volume
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
