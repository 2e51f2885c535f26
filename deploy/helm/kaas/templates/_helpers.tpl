{{/* Name of the cluster, by which everything is called. */}}
{{- define "kaas.cluster" -}}
{{- default .Release.Name .Values.clusterName -}}
{{- end -}}

{{/* The listeners and the authorization in effect, as YAML. */}}
{{- define "kaas.access" -}}
{{- $listeners := default list .Values.listeners }}
{{- $authorization := default dict .Values.authorization }}
{{- if .Values.secure }}
{{- $listeners = default (list (dict "name" "tls" "port" 9092 "tls" true "authentication" (dict "type" "scram-sha-512"))) $listeners }}
{{- $superUsers := append (default list $authorization.superUsers) (printf "%s-admin" (include "kaas.cluster" .)) }}
{{- $authorization = dict "type" "simple" "superUsers" $superUsers }}
{{- end }}
{{- toYaml (dict "listeners" $listeners "authorization" $authorization) }}
{{- end -}}

{{- define "kaas.image" -}}
{{ .Values.image.repository }}:{{ default .Chart.AppVersion .Values.image.tag }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end -}}

{{- define "kaas.claim" -}}
{{- default (printf "%s-data" (include "kaas.cluster" .)) .Values.volume.existingClaim -}}
{{- end -}}

{{/* What the pods of a component are found by: (list . "broker"). Never changes while a release lives. */}}
{{- define "kaas.selector" -}}
app.kubernetes.io/name: kaas
app.kubernetes.io/instance: {{ include "kaas.cluster" (index . 0) | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end -}}

{{/* Labels of pods. A standby has the brokers' podLabels. */}}
{{- define "kaas.podLabels" -}}
{{ include "kaas.selector" . }}
kaas.dev/cluster: {{ include "kaas.cluster" (index . 0) | quote }}
{{- with (get (index . 0).Values (index . 1 | replace "standby" "broker")).podLabels }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* Labels of objects that belong to no component. */}}
{{- define "kaas.commonLabels" -}}
app.kubernetes.io/name: kaas
app.kubernetes.io/instance: {{ include "kaas.cluster" . | quote }}
kaas.dev/cluster: {{ include "kaas.cluster" . | quote }}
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
{{- $ids := default dict .Values.securityContext }}
{{- if not $ids.assignedByPlatform }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{ . }}: {{ dig . 65532 $ids | int64 }}
{{- end }}
{{- end }}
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

{{/* The controllers' topologySpreadConstraints. */}}
{{- define "kaas.spread" -}}
{{- $selector := dict "matchLabels" (include "kaas.selector" (list . "controller") | fromYaml) }}
{{- $overNodes := dict "maxSkew" 1 "topologyKey" "kubernetes.io/hostname" "whenUnsatisfiable" "ScheduleAnyway" }}
{{- $all := list }}
{{- range default (list $overNodes) .Values.controller.topologySpreadConstraints }}
{{- $all = append $all (set (deepCopy .) "labelSelector" (default $selector .labelSelector)) }}
{{- end }}
{{- toYaml $all }}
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

{{/* Where pods of a component go: (list . "broker"). */}}
{{- define "kaas.placement" -}}
{{- $root := index . 0 }}
{{- $values := get $root.Values (index . 1) }}
{{- include "kaas.compact" (pick $values "nodeSelector" "tolerations" "affinity" "priorityClassName") }}
{{- if not (or $values.affinity (has "ReadWriteMany" $root.Values.volume.accessModes)) }}
# Only one node can mount the volume. Whichever pod starts first chooses it.
affinity:
  podAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            app.kubernetes.io/name: kaas
            app.kubernetes.io/instance: {{ include "kaas.cluster" $root | quote }}
{{- end }}
{{- end -}}

{{/* The entries of a map that are not empty, as YAML. */}}
{{- define "kaas.compact" -}}
{{- range $name, $value := . }}
{{- if $value }}
{{ $name }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end -}}

{{/*
The replicas field of the KafkaCluster. Once someone else has scaled it, an upgrade keeps that number.
The annotation kaas.dev/chart-replicas shows whether broker.replicas has changed since the last upgrade.
*/}}
{{- define "kaas.replicas" -}}
{{- $count := .Values.broker.replicas }}
{{- if not (kindIs "invalid" $count) }}
  {{- $live := dict }}
  {{- if .Release.IsUpgrade }}
    {{- $live = lookup "kaas.dev/v1alpha1" "KafkaCluster" .Release.Namespace (include "kaas.cluster" .) }}
  {{- end }}
  {{- with $live }}
    {{- $scaler := "" }}
    {{- range .metadata.managedFields }}
      {{- $isRelease := hasKey (dig "fieldsV1" "f:metadata" "f:labels" dict .) "f:helm.sh/chart" }}
      {{- if and (not $isRelease) (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") }}{{ $scaler = .manager }}{{ end }}
    {{- end }}
    {{- $before := dig "metadata" "annotations" "kaas.dev/chart-replicas" "" . }}
    {{- if eq $before (toJson $count) }}
      {{- $count = .spec.replicas }}
    {{- else if and $scaler (ne (int $count) (int .spec.replicas)) }}
      {{- fail (printf "broker.replicas: %s has scaled the brokers to %v; first run: kubectl --namespace %s scale kafkacluster/%s --replicas=%v" $scaler .spec.replicas .metadata.namespace .metadata.name $count) }}
    {{- end }}
  {{- end -}}
replicas: {{ $count }}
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
