{{- $cluster := include "kaas.cluster" . -}}
{{- $shared := has "ReadWriteMany" .Values.volume.accessModes -}}
# One replica is active, by the Lease {{ $cluster }}-controller; the others take over when that is not renewed.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ .Release.Namespace }}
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
        {{- include "kaas.spread" (list . "controller") | nindent 8 }}
      {{- if and (not $shared) (not .Values.controller.affinity) }}
      # A volume that one node mounts: next to the brokers.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  {{- include "kaas.selector" (list . "broker") | nindent 18 }}
      {{- end }}
      {{- include "kaas.placement" .Values.controller | nindent 6 }}
      containers:
        - name: controller
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - controller
            - --kubernetes
            - --cluster={{ $cluster }}
            - --data=/data
            - --health-listen=0.0.0.0:9980
            {{- if ne .Values.controller.logLevel "info" }}
            - --log-level={{ .Values.controller.logLevel }}
            {{- end }}
            {{- if eq .Values.brokersBy "chart" }}
            - --topic-deletion-policy={{ default "Delete" (.Values.topicOperator).deletionPolicy }}
            {{- if (.Values.topicOperator).createResources }}
            - --create-topic-resources
            {{- end }}
            {{- end }}
          env:
            # What a KafkaCluster without an image runs.
            - name: KAAS_IMAGE
              value: {{ include "kaas.image" . }}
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
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: {{ include "kaas.claim" . }}
