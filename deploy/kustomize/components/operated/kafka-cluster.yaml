apiVersion: kaas.dev/v1alpha1
kind: KafkaCluster
metadata:
  name: kaas
spec:
  # replicas is 3 by default. If it were set here, each upgrade would conflict with scaling.
  image: kaas
  storage:
    claimName: kaas-data
  resources:
    requests:
      cpu: 500m
      memory: 1Gi
    limits:
      memory: 2Gi
