# Three brokers and two controllers on CephFS: see ../../components/volume-cephfs for what is yours to set.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - ../../base
components:
  - ../../components/brokers
  - ../../components/volume-cephfs
  - ../../components/check-volume
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
