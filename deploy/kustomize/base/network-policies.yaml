# Brokers: clients in this namespace, and in namespaces labelled kaas.dev/client=true, reach the listener; brokers reach
# each other, and so does `kaas admin` in one of them, which asks the others for their health. They need no egress except
# DNS. Volumes are mounted by the node, outside of these rules; so are probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kaas-broker
  labels:
    app.kubernetes.io/component: broker
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: broker
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector:
            matchLabels:
              kaas.dev/client: "true"
      ports:
        # Any listener, but not the health checks. Single ports are also for network plugins without ranges.
        - { port: 9092, protocol: TCP }
        - { port: 8081, protocol: TCP }
        - { port: 1024, endPort: 9979, protocol: TCP }
        - { port: 9981, endPort: 65535, protocol: TCP }
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kaas
              app.kubernetes.io/instance: kaas
              app.kubernetes.io/component: broker
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kaas
              app.kubernetes.io/instance: kaas
              app.kubernetes.io/component: broker
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's DNS pods. Policies see the port after a Service has translated it.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
---
# Controllers: nobody calls them; they call the brokers, and the API server, whose address differs between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: kaas-controller
  labels:
    app.kubernetes.io/component: controller
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: controller
  policyTypes:
    - Ingress
    - Egress
  ingress: []
  egress:
    - to:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: kaas
              app.kubernetes.io/instance: kaas
              app.kubernetes.io/component: broker
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's DNS pods. Policies see the port after a Service has translated it.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
