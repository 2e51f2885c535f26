{{- $cluster := include "kaas.cluster" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
# Its pods ask for a token themselves; nothing else that runs under this account gets one unasked.
automountServiceAccountToken: false
---
# Brokers never talk to the Kubernetes API.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $cluster }}-broker
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
automountServiceAccountToken: false
