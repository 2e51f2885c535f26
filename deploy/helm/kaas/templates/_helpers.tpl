{{/* Name of the cluster, by which everything is called. */}}
{{- define "kaas.cluster" -}}
{{- default .Release.Name .Values.clusterName -}}
{{- end -}}

{{- define "kaas.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}
{{- end -}}

{{- define "kaas.claim" -}}
{{- default (printf "%s-data" (include "kaas.cluster" .)) .Values.volume.existingClaim -}}
{{- end -}}

{{/* What the pods of a component are found by: (list . "broker"). Never changes while a release lives. */}}
{{- define "kaas.selector" -}}
app.kubernetes.io/name: kaas
app.kubernetes.io/instance: {{ include "kaas.cluster" (index . 0) }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/* Labels of pods. */}}
{{- define "kaas.podLabels" -}}
{{ include "kaas.selector" . }}
kaas.dev/cluster: {{ include "kaas.cluster" (index . 0) }}
{{- end -}}

{{/* Labels of objects that belong to no component. */}}
{{- define "kaas.commonLabels" -}}
app.kubernetes.io/name: kaas
app.kubernetes.io/instance: {{ include "kaas.cluster" . }}
kaas.dev/cluster: {{ include "kaas.cluster" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{/* Labels of a component's objects. */}}
{{- define "kaas.labels" -}}
{{ include "kaas.commonLabels" (index . 0) }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{- define "kaas.podSecurity" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "kaas.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop:
    - ALL
{{- end -}}

{{- define "kaas.spread" -}}
- maxSkew: 1
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels:
      {{- include "kaas.selector" . | nindent 6 }}
{{- end -}}

{{/* Probes: (list READINESS_PERIOD). */}}
{{- define "kaas.probes" -}}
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
  periodSeconds: {{ . }}
  timeoutSeconds: 5
  failureThreshold: 2
{{- end -}}

{{/* Where pods of a component go: its values. */}}
{{- define "kaas.placement" -}}
{{- with .nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .affinity }}
affinity:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end -}}

{{/* A setting's value as text. Whole numbers come as floats, and would be written with an exponent. */}}
{{- define "kaas.settingText" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) -}}
{{- if or (ge . 9007199254740992.0) (le . -9007199254740992.0) -}}
{{- fail "broker.settings: Helm rounds numbers from 2^53 on; put the value in quotes" -}}
{{- end -}}
{{ printf "%.0f" . }}
{{- else -}}
{{ toString . }}
{{- end -}}
{{- end -}}
