{{- if and (eq (include "kaas.brokersBy" .) "chart") (not (.Values.standby).enabled) }}
{{- $backup := default dict .Values.backup }}
{{- $cluster := include "kaas.cluster" . -}}
# A broker's node id is the number of its pod. All of them mount the same volume: there are no claims of their own.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $cluster }}-broker
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "broker") | nindent 4 }}
  annotations:
    kaas.dev/chart-replicas: {{ toJson .Values.broker.replicas | quote }}
spec:
  {{ include "kaas.replicas" (list . "apps/v1" "StatefulSet" (printf "%s-broker" $cluster)) }}
  serviceName: {{ $cluster }}-brokers
  # All start at once. A roll-out still goes one by one: the next pod is replaced when the last is ready again, and ready
  # means that every partition given to it is open.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  minReadySeconds: 5
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "broker") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kaas.podLabels" (list . "broker") | nindent 8 }}
      {{- with .Values.broker.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ default (printf "%s-broker" $cluster) $backup.serviceAccountName | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.broker.terminationGracePeriodSeconds }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "kaas.podSecurity" . | nindent 8 }}
      topologySpreadConstraints:
        {{- include "kaas.spread" (list . "broker") | nindent 8 }}
      {{- include "kaas.placement" (list . "broker") | nindent 6 }}
      {{- if or .Values.broker.checkVolume $backup.restore }}
      initContainers:
      {{- end }}
      {{- if $backup.restore }}
        - name: restore
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - admin
            - restore
            {{- if contains "://" $backup.restore }}
            - {{ quote $backup.restore }}
            {{- else }}
            - {{ default "file:///backup" $backup.url }}
            {{- if ne $backup.restore "latest" }}
            - --backup={{ $backup.restore }}
            {{- end }}
            {{- end }}
            - --data=/data
            - --before-node=$(POD_INDEX)
          {{- with $backup.secretName }}
          envFrom:
            - secretRef:
                name: {{ quote . }}
          {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            {{- with .Values.broker.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          resources:
            {{- toYaml .Values.broker.resources | nindent 12 }}
          securityContext:
            {{- include "kaas.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- if $backup.claimName }}
            - name: kaas-backup
              mountPath: /backup
            {{- end }}
            {{- with .Values.broker.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- end }}
      {{- if .Values.broker.checkVolume }}
        - name: check-volume
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - admin
            - check-volume
            - /data
            - --seconds=5
          resources:
            requests:
              cpu: 100m
              memory: 256Mi
            limits:
              memory: 512Mi
          securityContext:
            {{- include "kaas.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
      {{- end }}
      containers:
        - name: broker
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - broker
            - --data=/data
            - --listen=0.0.0.0:9092
            - --advertise=PLAINTEXT=$(POD_NAME).$(CLUSTER)-brokers.$(POD_NAMESPACE).svc:9092
            - --health-listen=0.0.0.0:9980
            {{- if gt (int .Values.broker.workers) 1 }}
            - --workers={{ .Values.broker.workers }}
            {{- end }}
            {{- if ne .Values.broker.logLevel "info" }}
            - --log-level={{ .Values.broker.logLevel }}
            {{- end }}
            {{- range $name, $value := .Values.broker.settings }}
            - {{ printf "--set=%s=%s" $name (include "kaas.settingText" $value) | quote }}
            {{- end }}
            {{- if or $backup.url $backup.claimName }}
            - --set=backup.url={{ default "file:///backup" $backup.url }}
            {{- end }}
          {{- with $backup.secretName }}
          envFrom:
            - secretRef:
                name: {{ quote . }}
          {{- end }}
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
            {{- with .Values.broker.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: kafka
              containerPort: 9092
            {{- range untilStep 1 (int $.Values.broker.workers) 1 }}
            - name: kafka-w{{ . }}
              containerPort: {{ add 9092 (mul . 100) }}
            {{- end }}
            - name: schema-registry
              containerPort: 8081
            - name: health
              containerPort: 9980
          {{- include "kaas.probes" 2 | nindent 10 }}
          resources:
            {{- toYaml .Values.broker.resources | nindent 12 }}
          securityContext:
            {{- include "kaas.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- if $backup.claimName }}
            - name: kaas-backup
              mountPath: /backup
            {{- end }}
            {{- with .Values.broker.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: {{ include "kaas.claim" . | quote }}
        {{- with $backup.claimName }}
        - name: kaas-backup
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- with .Values.broker.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
---
# A name for each broker. It has to work before a broker is ready, since it gets its partitions before, and while it stops,
# since it serves those that have not moved yet.
apiVersion: v1
kind: Service
metadata:
  name: {{ $cluster }}-brokers
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "broker") | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "kaas.selector" (list . "broker") | nindent 4 }}
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
    {{- range untilStep 1 (int $.Values.broker.workers) 1 }}
    - name: kafka-w{{ . }}
      port: {{ add 9092 (mul . 100) }}
      targetPort: kafka-w{{ . }}
    {{- end }}
---
# Where clients begin: any broker that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $cluster }}-bootstrap
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "bootstrap") | nindent 4 }}
  {{- with .Values.bootstrap.serviceAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector:
    {{- include "kaas.selector" (list . "broker") | nindent 4 }}
  ports:
    - name: kafka
      port: 9092
      targetPort: kafka
    - name: schema-registry
      port: 8081
      targetPort: 8081
{{- end }}
