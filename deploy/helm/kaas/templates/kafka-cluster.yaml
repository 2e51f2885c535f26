{{- if not (.Values.standby).enabled }}
{{- $cluster := include "kaas.cluster" . -}}
# The controller creates the StatefulSet, Services and PodDisruptionBudget from this resource.
apiVersion: kaas.dev/v1alpha1
kind: KafkaCluster
metadata:
  name: {{ quote $cluster }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
  annotations:
    kaas.dev/chart-replicas: {{ toJson .Values.broker.replicas | quote }}
spec:
  {{ include "kaas.replicas" . }}
  {{- if gt (int .Values.broker.workers) 1 }}
  workers: {{ .Values.broker.workers }}
  {{- end }}
  image: {{ include "kaas.image" . }}
  {{- if ne .Values.image.pullPolicy "IfNotPresent" }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  {{- end }}
  storage:
    claimName: {{ include "kaas.claim" . | quote }}
    {{- if not .Values.broker.checkVolume }}
    check: false
    {{- end }}
  {{- if ne .Values.broker.logLevel "info" }}
  logLevel: {{ .Values.broker.logLevel }}
  {{- end }}
  {{- with .Values.broker.settings }}
  config:
    {{- range $name, $value := . }}
    {{ $name }}: {{ include "kaas.settingText" $value | quote }}
    {{- end }}
  {{- end }}
  {{- with .Values.broker.resources }}
  resources:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- /* Defaults are left out, so that the release does not own them. */}}
  {{- $rollout := dict }}
  {{- if ne (int .Values.broker.terminationGracePeriodSeconds) 120 }}
  {{- $_ := set $rollout "terminationGracePeriodSeconds" .Values.broker.terminationGracePeriodSeconds }}
  {{- end }}
  {{- /* A KafkaCluster always has a budget, and at most 100 brokers. */}}
  {{- if not .Values.podDisruptionBudget.enabled }}{{ $_ := set $rollout "maxUnavailable" 100 }}{{ end }}
  {{- $topics := dict }}
  {{- range $name, $value := .Values.topicOperator }}
  {{- if not (has $value (list false "Delete")) }}{{ $_ := set $topics $name $value }}{{ end }}
  {{- end }}
  {{- $template := include "kaas.clusterTemplate" . | fromYaml }}
  {{- $access := include "kaas.access" . | fromYaml }}
  {{- include "kaas.compact" (dict "backup" (include "kaas.compact" .Values.backup | fromYaml) "listeners" $access.listeners "authorization" $access.authorization "rollout" $rollout "topicOperator" $topics "template" $template) | indent 2 }}
{{- end }}

{{/* The KafkaCluster's spec.template. */}}
{{- define "kaas.clusterTemplate" -}}
{{- $broker := .Values.broker }}
{{- $ids := dict }}
{{- range $name, $value := .Values.securityContext }}
{{- if not (has (toJson $value) (list "false" "65532")) }}{{ $_ := set $ids $name $value }}{{ end }}
{{- end }}
{{- $pod := include "kaas.placement" (list . "broker") | fromYaml | merge (dict
  "metadata" (include "kaas.compact" (dict "labels" $broker.podLabels "annotations" $broker.podAnnotations) | fromYaml)
  "imagePullSecrets" .Values.image.pullSecrets
  "topologySpreadConstraints" $broker.topologySpreadConstraints
  "volumes" $broker.extraVolumes
  "securityContext" $ids) }}
{{- include "kaas.compact" (dict
  "pod" (include "kaas.compact" $pod | fromYaml)
  "container" (include "kaas.compact" (dict "env" $broker.extraEnv "volumeMounts" $broker.extraVolumeMounts) | fromYaml)) }}
{{- with .Values.bootstrap.serviceAnnotations }}
bootstrapService:
  metadata:
    annotations:
      {{- toYaml . | nindent 6 }}
{{- end }}
{{- end -}}
