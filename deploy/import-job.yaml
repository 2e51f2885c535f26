# Imports topics from a running Kafka into the cluster on the claim; see docs/guides/migrate-from-kafka.md.
# Adapt the claim, the image and Kafka's address.
apiVersion: batch/v1
kind: Job
metadata:
  name: kaas-import
spec:
  # A refused cut-over needs a person, for example to stop a producer.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The brokers' user, who owns the volume.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: import
          image: kaas:0.10.0
          # If Kafka requires authentication, mount a Secret with client.properties, and add --command-config.
          args:
            - import-kafka
            - --from=kafka:9092
            - --data=/data
            # To copy, change this flag to --follow. To cut over, remove it. For the last check, put it back.
            - --dry-run
          resources:
            requests: { cpu: 100m, memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
      volumes:
        - name: data
          persistentVolumeClaim: { claimName: kaas-data }
