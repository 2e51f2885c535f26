# A broker's node id is the number of its pod. All of them mount the same volume: there are no claims of their own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kaas-broker
  labels:
    app.kubernetes.io/component: broker
  annotations:
    # The controller applies this once. With spec.replicas, each upgrade would conflict with scaling.
    kaas.dev/initial-replicas: "3"
spec:
  serviceName: kaas-brokers
  # All start at once. A roll-out still goes one by one: the next pod is replaced when the last is ready again, and ready
  # means that every partition given to it is open.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels:
      app.kubernetes.io/name: kaas
      app.kubernetes.io/instance: kaas
      app.kubernetes.io/component: broker
  template:
    metadata:
      labels:
        app.kubernetes.io/component: broker
    spec:
      serviceAccountName: kaas-broker
      automountServiceAccountToken: false
      enableServiceLinks: false
      # SIGTERM hands partitions over, one after the other, for 60 s at most; then what is left is closed.
      terminationGracePeriodSeconds: 120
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
              app.kubernetes.io/component: broker
      containers:
        - name: broker
          image: kaas
          imagePullPolicy: IfNotPresent
          args:
            - broker
            - --data=/data
            - --listen=0.0.0.0:9092
            - --advertise=PLAINTEXT=$(POD_NAME).$(CLUSTER)-brokers.$(POD_NAMESPACE).svc:9092
            - --health-listen=0.0.0.0:9980
          env:
            - name: CLUSTER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['kaas.dev/cluster']
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: KAAS_NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # The controller creates the cluster.
            - name: KAFKA_CLUSTER_CREATE_ENABLE
              value: "false"
            # On cgroup v1, a broker cannot detect its limit.
            - name: KAFKA_MEMORY_LIMIT_BYTES
              valueFrom:
                resourceFieldRef:
                  resource: limits.memory
                  divisor: "1"
          ports:
            - name: kafka
              containerPort: 9092
            - name: schema-registry
              containerPort: 8081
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
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            requests:
              cpu: 500m
              memory: 1Gi
            limits:
              memory: 2Gi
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
