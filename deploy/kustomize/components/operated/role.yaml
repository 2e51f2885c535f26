# Additional permissions for running the brokers of a KafkaCluster. Whoever creates StatefulSets can run pods with any of the
# namespace's Secrets: keep no other Secrets there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kaas-controller-brokers
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [create]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [kaas-broker]
    verbs: [patch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [create]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    resourceNames: [kaas-broker]
    verbs: [patch]
  # Two for the cluster, and one for each broker and external listener.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch, create, patch, delete]
  # The addresses of the brokers' nodes, for the certificate of a nodeport listener.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # For the claim that is created if storage.size is set.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [create]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [kaas-data]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kaas-controller-brokers
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kaas-controller-brokers
subjects:
  - kind: ServiceAccount
    name: kaas-controller
