# One replica is active, by the Lease kaas-controller; the other takes over when that is not renewed.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kaas-controller
  labels:
    app.kubernetes.io/component: controller
spec:
  replicas: 2
  selector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: controller
  strategy:
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  template:
    metadata:
      labels:
        app.kubernetes.io/component: controller
    spec:
      serviceAccountName: kaas-controller
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kaas
              app.kubernetes.io/instance: kaas
              app.kubernetes.io/component: controller
      containers:
        - name: controller
          image: kaas
          imagePullPolicy: IfNotPresent
          args:
            - controller
            - --kubernetes
            - --cluster=$(CLUSTER)
            - --data=/data
            - --health-listen=0.0.0.0:9980
          env:
            - name: CLUSTER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['kaas.dev/cluster']
            # The default image of a KafkaCluster.
            - name: KAAS_IMAGE
              value: kaas
          ports:
            - name: health
              containerPort: 9980
          startupProbe:
            httpGet:
              path: /livez
              port: health
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /livez
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          volumeMounts:
            - name: data
              mountPath: /data
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: kaas-data
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kaas-controller
  labels:
    app.kubernetes.io/component: controller
spec:
  maxUnavailable: 1
  # An unready pod must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: controller
