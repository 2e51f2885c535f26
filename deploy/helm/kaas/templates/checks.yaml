{{- /* Refuses what values.schema.json cannot, before anything is changed. Renders nothing. */}}
{{- $cluster := include "kaas.cluster" . }}
{{- $isOperated := eq (include "kaas.brokersBy" .) "operator" }}

{{- /* Names of Services, and a label of each pod, are made of the name, and have at most 63 characters. */}}
{{- $longest := ternary 40 45 $isOperated }}
{{- if or (gt (len $cluster) $longest) (not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $cluster)) }}
  {{- fail (printf "clusterName: %q must start with a letter and have at most %d lowercase letters, digits and dashes; set clusterName, or choose another release name" $cluster $longest) }}
{{- end }}

{{- if .Release.IsUpgrade }}
  {{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%s-broker" $cluster) }}
  {{- if and $set (eq $isOperated (hasKey (dig "metadata" "labels" dict $set) "helm.sh/chart")) }}
    {{- fail (printf "brokersBy: cannot be changed to %s by an upgrade (secure implies operator), because all brokers must stop; run helm uninstall, wait until the pods are gone, then helm install with the new value; the claim, topics and users are kept" (include "kaas.brokersBy" .)) }}
  {{- end }}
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
    {{- if and (not $set) $.Chart.IsRoot (ne $former $cluster) (eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" .) $.Release.Name) }}
      {{- fail (printf "clusterName: cannot be changed from %s, because that would replace the cluster with an empty one" $former) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- $rules := .Files.Get "settings.yaml" | fromYaml }}
{{- $whole := "^[-+]?[0-9]+$" }}
{{- $patterns := dict "short" $whole "int" $whole "long" $whole "double" "^[-+.0-9eE]+$" "boolean" "^(?i:true|false)$" }}
{{- range $name, $value := .Values.broker.settings }}
  {{- $rule := default dict (get $rules $name) }}
  {{- $type := $rule.type }}
  {{- $text := include "kaas.settingText" $value | trim }}
  {{- $bound := get (dict "short" 32768.0 "int" 2147483648.0) (toString $type) }}
  {{- if has $name (list "node.id" "broker.id" "listeners" "advertised.listeners" "log.dir" "log.dirs" "num.workers" "worker.port.step") }}
    {{- fail (printf "broker.settings: %s is set by the chart" $name) }}
  {{- else if not $type }}
    {{- fail (printf "broker.settings: %s is unknown; see settings.yaml in the chart" $name) }}
  {{- else if or (not (regexMatch (get $patterns $type) $text)) (and $bound (ge (float64 $text) $bound)) }}
    {{- fail (printf "broker.settings: %s must be of type %s" $name $type) }}
  {{- else if $rule.wanted }}
    {{- if eq $type "boolean" }}{{ $text = lower $text }}{{ end }}
    {{- range ternary (compact (splitList "," $text)) (list $text) (eq $type "list") }}
      {{- $number := float64 . }}
      {{- $isInRange := and (hasKey $rule "least") (ge $number (float64 $rule.least)) (le $number (float64 (dig "most" $number $rule))) }}
      {{- if not (or $isInRange (has (trim .) (default list $rule.words))) }}
        {{- fail (printf "broker.settings: %s must be %s" $name $rule.wanted) }}
      {{- end }}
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
  {{- else if hasKey (default dict $.Values.broker.settings) "backup.url" }}
    {{- fail "broker.settings: backup.url follows from backup" }}
  {{- end }}
{{- end }}

{{- if (.Values.standby).enabled }}
  {{- if not (or (.Values.backup).url (.Values.backup).claimName) }}
    {{- fail "standby.enabled: needs the first site's store, as backup.url or backup.claimName" }}
  {{- else if .Values.backup.restore }}
    {{- fail "backup.restore: must be empty for a standby, which fills the volume itself" }}
  {{- end }}
{{- else if (.Values.standby).discard }}
  {{- fail "standby.discard: turn it off together with standby.enabled, or the next switch would drop records unasked" }}
{{- end }}

{{- if and .Values.authorization (not $isOperated) }}
  {{- fail "authorization: needs brokersBy=operator, like the listeners at which users log in" }}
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
  {{- if not $isOperated }}
    {{- fail "listeners: needs brokersBy=operator, because each broker's Service and address must follow scaling" }}
  {{- end }}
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
