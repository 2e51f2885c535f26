# Nodes are drained one broker at a time, as roll-outs go.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kaas-broker
  labels:
    app.kubernetes.io/component: broker
spec:
  maxUnavailable: 1
  # An unready pod must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: broker
