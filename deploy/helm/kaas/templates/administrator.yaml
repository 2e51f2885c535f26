{{- if .Values.secure }}
{{- $cluster := include "kaas.cluster" . -}}
# A super user. The controller puts its password into a Secret of the same name.
apiVersion: kaas.dev/v1alpha1
kind: KafkaUser
metadata:
  name: {{ $cluster }}-admin
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | fromYaml | merge (dict "kaas.dev/cluster" $cluster) | toYaml | nindent 4 }}
spec:
  authentication:
    type: scram-sha-512
{{- end }}
