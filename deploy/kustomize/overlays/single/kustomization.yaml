# To try kaas out: one broker and one controller on one node, so that any kind of volume will do.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: kaas
resources:
  - ../../base
components:
  - ../../components/brokers
images:
  - name: kaas
    newName: kaas
    newTag: 0.10.0
replicas:
  - name: kaas-controller
    count: 1
patches:
  - target:
      kind: PersistentVolumeClaim
      name: kaas-data
    patch: |-
      - op: replace
        path: /spec/accessModes
        value: [ReadWriteOnce]
      - op: replace
        path: /spec/resources/requests/storage
        value: 10Gi
  - target:
      kind: Deployment
      name: kaas-controller
    patch: |-
      - op: replace
        path: /spec/strategy
        value:
          type: Recreate
  - target:
      kind: StatefulSet
      name: kaas-broker
    patch: |-
      - op: remove
        path: /metadata/annotations/kaas.dev~1initial-replicas
  # Whichever pod starts first chooses the node.
  - target:
      kind: Deployment|StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/affinity
        value:
          podAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              - topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    app.kubernetes.io/name: kaas
                    app.kubernetes.io/instance: kaas
