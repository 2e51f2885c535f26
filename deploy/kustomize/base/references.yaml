# The names and namespaces that kustomize would not update by itself for an overlay's namePrefix and namespace.
nameReference:
  - kind: ConfigMap
    version: v1
    fieldSpecs:
      - kind: Service
        path: spec/selector/app.kubernetes.io\/instance
      - kind: Deployment
        path: spec/selector/matchLabels/app.kubernetes.io\/instance
      - kind: StatefulSet
        path: spec/selector/matchLabels/app.kubernetes.io\/instance
      - kind: PodDisruptionBudget
        path: spec/selector/matchLabels/app.kubernetes.io\/instance
      - kind: NetworkPolicy
        path: spec/podSelector/matchLabels/app.kubernetes.io\/instance
      - kind: NetworkPolicy
        path: spec/ingress/from/podSelector/matchLabels/app.kubernetes.io\/instance
      - kind: NetworkPolicy
        path: spec/egress/to/podSelector/matchLabels/app.kubernetes.io\/instance
      - path: metadata/labels/kaas.dev\/cluster
      - path: metadata/labels/app.kubernetes.io\/instance
      - path: spec/template/metadata/labels/kaas.dev\/cluster
      - path: spec/template/metadata/labels/app.kubernetes.io\/instance
      - path: spec/template/spec/topologySpreadConstraints/labelSelector/matchLabels/app.kubernetes.io\/instance
      - path: spec/template/spec/affinity/podAffinity/requiredDuringSchedulingIgnoredDuringExecution/labelSelector/matchLabels/app.kubernetes.io\/instance
  # The Lease and the objects of a KafkaCluster have the names of the service accounts.
  - kind: ServiceAccount
    version: v1
    fieldSpecs:
      - kind: Role
        path: rules/resourceNames
  - kind: PersistentVolumeClaim
    version: v1
    fieldSpecs:
      - kind: Role
        path: rules/resourceNames
      - kind: PersistentVolume
        path: spec/claimRef/name
      - kind: KafkaCluster
        path: spec/storage/claimName
namespace:
  - kind: PersistentVolume
    path: spec/claimRef/namespace
