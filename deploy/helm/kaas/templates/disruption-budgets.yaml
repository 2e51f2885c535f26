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
  # A pod that serves nothing holds up no node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "controller") | nindent 6 }}
{{- if eq (include "kaas.brokersBy" .) "chart" }}
---
# Nodes are drained one broker at a time, as roll-outs go.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $cluster }}-broker
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "broker") | nindent 4 }}
spec:
  maxUnavailable: 1
  # A pod that serves nothing holds up no node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kaas.selector" (list . "broker") | nindent 6 }}
{{- end }}
{{- end }}
