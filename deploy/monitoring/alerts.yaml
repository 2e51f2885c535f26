# Without the Prometheus Operator, use the content of `spec` as a rule file, and name the scrape job `kaas`.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: kaas
spec:
  groups:
    - name: kaas
      rules:
        # A pod that cannot start is no target, so its series vanish. A cluster is missed by name for a day. After that,
        # or if it was never scraped, the alert needs all brokers to be absent. A site with only a standby has none.
        - alert: KaasNoBrokers
          expr: >-
            (
              count by (namespace, strimzi_io_cluster) (last_over_time(kaas_session_valid{job="kaas"}[1d]))
              unless count by (namespace, strimzi_io_cluster) (kaas_session_valid{job="kaas"})
            )
            or on () (absent(kaas_session_valid{job="kaas"}) unless on () kaas_standby_lag_seconds)
          for: 2m
          labels: { severity: critical }
          annotations:
            summary: "No broker of the cluster is running, or none can be scraped."
        - alert: KaasProcessDown
          expr: up{job="kaas"} == 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} cannot be scraped."
        - alert: KaasWorkerDown
          expr: kaas_worker_up == 0
          for: 5m
          labels: { severity: warning }
          annotations:
            summary: "Worker {{ $labels.worker }} of {{ $labels.instance }} cannot be scraped."
        - alert: KaasNoActiveController
          expr: sum by (namespace, strimzi_io_cluster) (kafka_controller_kafkacontroller_activecontrollercount{job="kaas"}) == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "No controller is active, so partitions cannot fail over."
        - alert: KaasPartitionsOffline
          expr: kafka_controller_kafkacontroller_offlinepartitionscount{job="kaas"} > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $value }} partitions have no live leader."
        - alert: KaasPartitionsStalled
          expr: sum by (namespace, strimzi_io_cluster) (kaas_partitions{state=~"stalled|hung"}) > 0
          for: 2m
          labels: { severity: critical }
          annotations:
            summary: "{{ $value }} partitions refuse writes. /healthz names them."
        - alert: KaasFilesLost
          expr: max_over_time(kaas_lost_files[5m]) > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $labels.instance }} has a damaged or missing settings file or journal. Run kaas repair."
        - alert: KaasSegmentsDamaged
          expr: sum by (namespace, strimzi_io_cluster) (kaas_damaged_segments) > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "Records are missing or unreadable in {{ $value }} places. kaas health names them, and says what to do."
        - alert: KaasBackupOld
          expr: max by (namespace, strimzi_io_cluster) (kaas_backup_age_seconds - (kaas_backup_interval_seconds > 0)) > 900
          for: 5m
          labels: { severity: critical }
          annotations:
            summary: "The base backup is {{ $value | humanizeDuration }} overdue. Run kaas backup status."
        - alert: KaasBackupBehind
          expr: max by (namespace, strimzi_io_cluster) (kaas_backup_lag_seconds - (kaas_backup_increment_interval_seconds > 0)) > 60
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "RPO at risk: incremental backups are {{ $value | humanizeDuration }} overdue. Run kaas backup status."
        - alert: KaasStandbyBehind
          expr: kaas_standby_lag_seconds > 300
          for: 1m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} is {{ $value | humanizeDuration }} behind the object store. /healthz says why."
        - alert: KaasBackupDamaged
          expr: max by (namespace, strimzi_io_cluster) (kaas_backup_lost_objects + kaas_backup_gaps) > 0
          labels: { severity: critical }
          annotations:
            summary: "Not every record can be read back from the object store. Run kaas backup status."
        - alert: KaasRemoteReadsFail
          expr: rate(kaas_remote_read_failures_total[5m]) > 0
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} cannot read segments from the object store."
        - alert: KaasCertificateExpiring
          expr: kaas_certificates_expiring > 0
          for: 15m
          labels: { severity: warning }
          annotations:
            summary: "A certificate of {{ $labels.source }} on {{ $labels.instance }} needs renewal. The log names it."
        - alert: KaasCertificateExpired
          expr: time() - kaas_certificate_expiry_timestamp_seconds{use!="trusted"} > 0
          labels: { severity: critical }
          annotations:
            summary: "A certificate of {{ $labels.source }} on {{ $labels.instance }} has expired."
        - alert: KaasSessionLost
          expr: kaas_session_valid == 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $labels.instance }} cannot renew its session on the volume."
        - alert: KaasVolumeHangs
          expr: kaas_volume_hung_operations > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $labels.folder }} does not respond to {{ $labels.instance }}."
        - alert: KaasVolumeFull
          expr: max by (namespace, strimzi_io_cluster, folder) (kaas_volume_full) > 0
          for: 1m
          labels: { severity: critical }
          annotations:
            summary: "{{ $labels.folder }} is full, and producers are refused."
        - alert: KaasVolumeFillingUp
          expr: min by (namespace, strimzi_io_cluster, folder) (predict_linear(kaas_volume_free_bytes[6h], 86400) - kaas_volume_reserve_bytes) < 0
          for: 1h
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.folder }} will refuse producers within a day."
        - alert: KaasSlowSyncs
          expr: histogram_quantile(0.99, rate(kaas_volume_operation_seconds_bucket{operation="sync"}[5m])) > 0.5
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "Syncs of {{ $labels.instance }} take {{ $value | humanizeDuration }}."
        - alert: KaasEventLoopDelayed
          expr: histogram_quantile(0.9, rate(kaas_event_loop_delay_seconds_bucket[5m])) > 0.1
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.instance }} is short of CPU."
        - alert: KaasProduceFailures
          expr: sum by (namespace, strimzi_io_cluster, topic) (rate(kafka_server_brokertopicmetrics_failedproducerequests_total{job="kaas",topic!=""}[5m])) > 0.1
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "Batches for {{ $labels.topic }} are being refused."
        - alert: KaasConsumerBehind
          expr: max by (namespace, strimzi_io_cluster, consumergroup) (kaas_consumergroup_lag_seconds) > 600
          for: 10m
          labels: { severity: warning }
          annotations:
            summary: "{{ $labels.consumergroup }} is {{ $value | humanizeDuration }} behind."
        - alert: KaasConsumerNeverCommitted
          expr: sum by (namespace, strimzi_io_cluster, consumergroup) (kaas_consumergroup_uncommitted) > 0
          for: 30m
          labels: { severity: info }
          annotations:
            summary: "{{ $labels.consumergroup }} has never committed in a partition with records, and may be blocked."
        - alert: KaasMetricsOmitted
          expr: kaas_metrics_omitted > 0
          for: 1h
          labels: { severity: info }
          annotations:
            summary: "{{ $labels.instance }} leaves {{ $labels.kind }} out of its metrics. See the metrics.max settings."
