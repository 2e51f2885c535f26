# Scrapes the brokers, controllers and standbys of this namespace, with the labels by which Strimzi's dashboards select.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: kaas
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: kaas
  podMetricsEndpoints:
    - port: health
      path: /metrics
      interval: 15s
      relabelings:
        - sourceLabels: [__meta_kubernetes_namespace]
          targetLabel: namespace
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: pod
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: kubernetes_pod_name
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: statefulset_kubernetes_io_pod_name
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
          targetLabel: strimzi_io_cluster
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_instance]
          targetLabel: strimzi_io_name
          replacement: ${1}-kafka
        - targetLabel: strimzi_io_kind
          replacement: Kafka
        - targetLabel: job
          replacement: kaas
