# Not applied. Labels and selectors refer to this name (references.yaml), so that namePrefix renames the cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: kaas
  annotations:
    config.kubernetes.io/local-config: "true"
