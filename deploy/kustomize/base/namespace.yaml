apiVersion: v1
kind: Namespace
metadata:
  name: kaas
  labels:
    kaas.dev/storage: "true"
    # All pods here fit the strictest of the Pod Security Standards; the API server refuses any that does not.
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
