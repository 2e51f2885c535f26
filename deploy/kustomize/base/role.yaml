# The minimal permissions of the controller: a test compares this list with the requests that it makes. What
# it needs besides to make brokers of a KafkaCluster is a Role of its own, in ../components/operated.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kaas-controller
rules:
  # Leader election. RBAC cannot restrict create by resource name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kaas-controller]
    verbs: [get, update]
  # Topics: the controller can create KafkaTopics for the topics that clients create.
  - apiGroups: [kaas.dev]
    resources: [kafkatopics]
    verbs: [get, list, watch, create, update, delete]
  # Users: only their status is written.
  - apiGroups: [kaas.dev]
    resources: [kafkausers]
    verbs: [list, watch]
  - apiGroups: [kaas.dev]
    resources: [kafkatopics/status, kafkausers/status]
    verbs: [update]
  # The cluster, if it is a KafkaCluster: its topic options and its status.
  - apiGroups: [kaas.dev]
    resources: [kafkaclusters]
    resourceNames: [kaas]
    verbs: [list, watch]
  - apiGroups: [kaas.dev]
    resources: [kafkaclusters/status]
    resourceNames: [kaas]
    verbs: [update]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch]
  # For the annotation kaas.dev/initial-replicas.
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [kaas-broker]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kaas-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kaas-controller
subjects:
  - kind: ServiceAccount
    name: kaas-controller
