{{- if and .Values.podDisruptionBudget.enabled (not (.Values.standby).enabled) }}
{{- $cluster := include "kaas.cluster" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "controller") | nindent 4 }}
spec:
  maxUnavailable: 1
  # An unready pod must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "controller") | nindent 6 }}
{{- end }}
