# Lets the namespace `monitoring` reach the health port. Apply it only beside the network policies of the installation:
# alone, it would close all other ports.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kaas-monitoring
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kaas
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - { port: 9980, protocol: TCP }
