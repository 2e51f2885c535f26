{{- /* Refuses what values.schema.json cannot, before anything is changed. Renders nothing. The controller checks the settings. */}}
{{- $cluster := include "kaas.cluster" . }}

{{- /* Names of Services, and a label of each pod, are made of the name, and have at most 63 characters. */}}
{{- if or (gt (len $cluster) 40) (not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $cluster)) }}
  {{- fail (printf "clusterName: %q must start with a letter and have at most 40 lowercase letters, digits and dashes; set clusterName, or choose another release name" $cluster) }}
{{- end }}

{{- if .Release.IsUpgrade }}
  {{- $controller := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-controller" $cluster) }}
  {{- $standby := lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-standby" $cluster) }}
  {{- range dig "spec" "template" "spec" "volumes" list (default $standby $controller) }}
    {{- $former := dig "persistentVolumeClaim" "claimName" "" . }}
    {{- if and (eq .name "data") (ne $former (include "kaas.claim" $)) (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $former) }}
      {{- fail (printf "volume.existingClaim: the cluster's data is on the claim %s, and an upgrade cannot switch to %s; if that is intended, run helm uninstall, wait until the pods are gone, then helm install" $former (include "kaas.claim" $)) }}
    {{- end }}
  {{- end }}
  {{- range (lookup "apps/v1" "Deployment" .Release.Namespace "").items }}
    {{- $former := dig "metadata" "labels" "kaas.dev/cluster" $cluster . }}
    {{- if and (not $controller) (not $standby) $.Chart.IsRoot (ne $former $cluster) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) }}
      {{- fail (printf "clusterName: cannot be changed from %s, because that would replace the cluster with an empty one" $former) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- include "kaas.distinct" (list "image.pullSecrets" .Values.image.pullSecrets "name" list) }}

{{- range $component, $values := pick .Values "broker" "controller" }}
  {{- range $name, $_ := $values.podLabels }}
    {{- if regexMatch "^(app.kubernetes.io/(name|instance|component)|kaas.dev/cluster)$" $name }}
      {{- fail (printf "%s.podLabels: %s is set by the chart" $component $name) }}
    {{- end }}
  {{- end }}
  {{- $variables := list "CLUSTER" "POD_NAME" "POD_NAMESPACE" "POD_INDEX" "HOST_IP" "KAAS_NODE_ID" "KAAS_IMAGE" }}
  {{- include "kaas.distinct" (list (printf "%s.extraEnv" $component) $values.extraEnv "name" $variables) }}
  {{- include "kaas.distinct" (list (printf "%s.extraVolumes" $component) $values.extraVolumes "name" (list "data")) }}
  {{- include "kaas.distinct" (list (printf "%s.extraVolumeMounts" $component) $values.extraVolumeMounts "mountPath" (list "/data")) }}
  {{- $volumes := list "data" }}
  {{- range $values.extraVolumes }}{{ $volumes = append $volumes .name }}{{ end }}
  {{- range $values.extraVolumeMounts }}
    {{- if not (has .name $volumes) }}
      {{- fail (printf "%s.extraVolumeMounts: %s is not in extraVolumes" $component .name) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- with include "kaas.compact" .Values.backup | fromYaml }}
  {{- if eq (empty .url) (empty .claimName) }}
    {{- fail "backup: needs either url or claimName" }}
  {{- else if eq (toString .claimName) (include "kaas.claim" $) }}
    {{- fail "backup.claimName: must not be the claim that holds the data" }}
  {{- end }}
{{- end }}

{{- if (.Values.standby).enabled }}
  {{- if not (or (.Values.backup).url (.Values.backup).claimName) }}
    {{- fail "standby.enabled: needs the first site's object store, as backup.url or backup.claimName" }}
  {{- else if .Values.backup.restore }}
    {{- fail "backup.restore: must be empty for a standby, which fills the volume itself" }}
  {{- end }}
{{- else if (.Values.standby).acceptDataLoss }}
  {{- fail "standby.acceptDataLoss: turn it off together with standby.enabled, or the next promotion would discard records without confirmation" }}
{{- end }}

{{- if and .Values.secure .Values.listeners }}
  {{- $hasScram := false }}
  {{- range .Values.listeners }}
    {{- if not (and .tls .authentication) }}
      {{- fail (printf "listeners: %s needs tls and authentication, because secure is set" .name) }}
    {{- end }}
    {{- $hasScram = or $hasScram (eq .authentication.type "scram-sha-512") }}
  {{- end }}
  {{- if not $hasScram }}
    {{- fail "listeners: one needs the authentication scram-sha-512 for the administrator, because secure is set" }}
  {{- end }}
{{- end }}

{{- with .Values.listeners }}
  {{- include "kaas.distinct" (list "listeners" . "name" (list "health")) }}
  {{- include "kaas.distinct" (list "listeners" . "port" (list "9980")) }}
  {{- $hasInternal := false }}
  {{- range . }}
    {{- $type := default "internal" .type }}
    {{- $hasInternal = or $hasInternal (eq $type "internal") }}
    {{- if ne (eq $type "nodeport") (hasKey . "nodePort") }}
      {{- fail (printf "listeners: %s: nodePort is needed by, and only by, nodeport listeners" .name) }}
    {{- else if and (eq $type "internal") (pick . "advertisedHost" "bootstrap") }}
      {{- fail (printf "listeners: %s: advertisedHost and bootstrap are for external listeners" .name) }}
    {{- else if and (not .tls) (or (hasKey . "configuration") (eq (dig "authentication" "type" "" .) "tls")) }}
      {{- fail (printf "listeners: %s: certificates need tls: true" .name) }}
    {{- else if not (or (eq $type "internal") .authentication .allowAnonymous) }}
      {{- fail (printf "listeners: %s: an external listener needs authentication, or allowAnonymous: true to admit whoever reaches it" .name) }}
    {{- end }}
  {{- end }}
  {{- $ports := list }}
  {{- range $listener := . }}
    {{- range until (int $.Values.broker.workers) }}
      {{- $port := add $listener.port (mul . 100) }}
      {{- if or (gt $port 65535) (and . (gt (add (default 0 $listener.nodePort) (mul . 100)) 32767)) }}
        {{- fail (printf "broker.workers: a port of listener %s would be too high; each worker adds 100" $listener.name) }}
      {{- end }}
      {{- $ports = append $ports (dict "port" $port) }}
    {{- end }}
  {{- end }}
  {{- include "kaas.distinct" (list "broker.workers" $ports "port" (list "9980")) }}
  {{- if not $hasInternal }}
    {{- fail "listeners: one must be internal, such as {name: plain, port: 9092}" }}
  {{- end }}
{{- end }}

{{- /* Fails if items share a key, or use a reserved one: (list FIELD ITEMS KEY RESERVED). */}}
{{- define "kaas.distinct" }}
  {{- $taken := index . 3 }}
  {{- range index . 1 }}
    {{- $value := get . (index $ 2) | toString }}
    {{- if has $value $taken }}
      {{- fail (printf "%s: the %s %s is already in use" (index $ 0) (index $ 2) $value) }}
    {{- end }}
    {{- $taken = append $taken $value }}
  {{- end }}
{{- end }}
