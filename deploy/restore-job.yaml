# Restores the latest backup into a new claim, which takes the place of the lost cluster; see docs/reference/backups.md.
# That cluster is retired for good. The Job fails if it has run in the last three minutes, unless it was shut down.
# For a second cluster, add --drill. Adapt the claim, the image and the object store.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: kaas-restored
spec:
  accessModes:
    - ReadWriteMany
  resources:
    requests:
      storage: 100Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: kaas-restore
spec:
  # A failure needs a person, for example to choose among several repositories.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The same as the brokers'. Without fsGroup, only root can write to a new volume.
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: restore
          image: kaas:0.10.0
          # For S3, give the URL here, remove the volume kaas-backup and its mount, and add the brokers'
          # serviceAccountName, or their Secret as envFrom: [{secretRef: {name: s3}}].
          args:
            - admin
            - restore
            - file:///backup
            - --data=/data
            # Agrees to retire a cluster that is down, but unlike --yes, never stops one that may be running.
            - --before-node=0
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 2Gi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          # Brokers read the records from the URL above, so the paths must be the same as theirs.
          volumeMounts:
            - name: data
              mountPath: /data
            - name: kaas-backup
              mountPath: /backup
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: kaas-restored
        - name: kaas-backup
          persistentVolumeClaim:
            claimName: kaas-backup
