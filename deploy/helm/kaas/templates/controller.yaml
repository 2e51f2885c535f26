{{- if not (.Values.standby).enabled }}
{{- $cluster := include "kaas.cluster" . -}}
{{- $shared := has "ReadWriteMany" .Values.volume.accessModes -}}
# One replica is active, by the Lease {{ $cluster }}-controller; the others take over when that is not renewed.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "controller") | nindent 4 }}
spec:
  replicas: {{ .Values.controller.replicas }}
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "controller") | nindent 6 }}
  strategy:
    {{- if $shared }}
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
    {{- else }}
    type: Recreate
    {{- end }}
  template:
    metadata:
      labels:
        {{- include "kaas.podLabels" (list . "controller") | nindent 8 }}
      {{- with .Values.controller.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ $cluster }}-controller
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "kaas.podSecurity" . | nindent 8 }}
      topologySpreadConstraints:
        {{- include "kaas.spread" . | nindent 8 }}
      {{- include "kaas.placement" (list . "controller") | nindent 6 }}
      containers:
        - name: controller
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - controller
            - --kubernetes
            - --cluster=$(CLUSTER)
            - --data=/data
            - --health-listen=0.0.0.0:9980
            {{- if ne .Values.controller.logLevel "info" }}
            - --log-level={{ .Values.controller.logLevel }}
            {{- end }}
            {{- /* The settings that a controller acts on too. values.schema.json checks them. */}}
            {{- range $name, $value := pick (default dict .Values.broker.settings) "broker.session.timeout.ms" "cluster.id" "default.replication.factor" "num.partitions" "restore.waived.settings" }}
            - {{ printf "--set=%s=%s" $name (include "kaas.settingText" $value) | quote }}
            {{- end }}
          env:
            - name: CLUSTER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['kaas.dev/cluster']
            # The default image of a KafkaCluster.
            - name: KAAS_IMAGE
              value: {{ include "kaas.image" . }}
            {{- with .Values.controller.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: health
              containerPort: 9980
          {{- include "kaas.probes" 5 | nindent 10 }}
          resources:
            {{- toYaml .Values.controller.resources | nindent 12 }}
          securityContext:
            {{- include "kaas.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            {{- with .Values.controller.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: {{ include "kaas.claim" . | quote }}
        {{- with .Values.controller.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
