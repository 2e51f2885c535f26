{{- if (.Values.standby).enabled }}
{{- $backup := default dict .Values.backup }}
{{- $cluster := include "kaas.cluster" . -}}
# Copies the backups to the volume. It has the brokers' mounts, because a promotion records the object store's path.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $cluster }}-standby
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "standby") | nindent 4 }}
spec:
  replicas: 1
  # Two standbys on one volume would fence each other.
  strategy:
    type: Recreate
  # The pod is ready after the first copy, which may take days. This value turns the deadline off.
  progressDeadlineSeconds: 2147483647
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "standby") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kaas.podLabels" (list . "standby") | nindent 8 }}
      {{- with .Values.broker.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ default (printf "%s-broker" $cluster) $backup.serviceAccountName | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        {{- include "kaas.podSecurity" . | nindent 8 }}
      {{- include "kaas.placement" (list . "broker") | nindent 6 }}
      containers:
        - name: standby
          image: {{ include "kaas.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - standby
            - {{ default "file:///backup" $backup.url | trimSuffix "/" }}{{ with .Values.standby.repository }}/{{ . }}{{ end }}
            - --data=/data
            - --health-listen=0.0.0.0:9980
            {{- if .Values.standby.acceptDataLoss }}
            - --accept-data-loss
            - --yes
            {{- else }}
            - --hold
            {{- end }}
          {{- with $backup.secretName }}
          envFrom:
            - secretRef:
                name: {{ quote . }}
          {{- end }}
          {{- $env := default list .Values.broker.extraEnv }}
          {{- if ((.Values.broker.resources).limits).memory }}
          {{- /* On cgroup v1, a process cannot detect its limit. */}}
          {{- $limit := dict "resourceFieldRef" (dict "resource" "limits.memory" "divisor" "1") }}
          {{- $env = prepend $env (dict "name" "KAFKA_MEMORY_LIMIT_BYTES" "valueFrom" $limit) }}
          {{- end }}
          {{- with $env }}
          env:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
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
{{- end }}
