{{- $cluster := include "kaas.cluster" . -}}
{{- /* The Secrets that the controller reads, those that it also updates, and those of users. */}}
{{- $read := list }}
{{- $updated := list }}
{{- $ofUsers := default list .Values.userSecrets }}
{{- range (include "kaas.access" . | fromYaml).listeners }}
  {{- if .tls }}
    {{- $updated = concat $updated (list (printf "%s-broker-certificates" $cluster) (printf "%s-cluster-ca-cert" $cluster)) }}
    {{- $read = concat $read (list (printf "%s-cluster-ca" $cluster) (dig "configuration" "brokerCertChainAndKey" "secretName" "" .)) }}
  {{- end }}
  {{- $login := dig "authentication" "type" "" . }}
  {{- if eq $login "tls" }}
    {{- $read = append $read (printf "%s-clients-ca" $cluster) }}
    {{- $updated = append $updated (printf "%s-clients-ca-cert" $cluster) }}
  {{- end }}
  {{- if and $.Values.listeners (kindIs "invalid" $.Values.userSecrets) (not (has $login (list "" "oauth"))) }}
    {{- $ofUsers = list "*" }}
  {{- end }}
{{- end }}
{{- if .Values.secure }}{{ $updated = append $updated (printf "%s-admin" $cluster) }}{{ end -}}
# The minimal permissions of the controller.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
rules:
  # Leader election. RBAC cannot restrict create by resource name.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ $cluster }}-controller]
    verbs: [get, update]
  # Topics: the controller can create KafkaTopics for the topics that clients create.
  - apiGroups: [kaas.dev]
    resources: [kafkatopics]
    verbs: [get, list, watch, create, update, delete]
  {{- if has "*" $ofUsers }}
  # Passwords and certificates of users and brokers. Keep no other Secrets in this namespace.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update, delete]
  {{- else if or $updated $ofUsers }}
  # Passwords and certificates of users and brokers, by name.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [create]
  {{- range $verbs, $names := dict "get" $read "get, update" $updated "get, update, delete" $ofUsers }}
  {{- if $names }}
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: {{ compact $names | uniq | toJson }}
    verbs: [{{ $verbs }}]
  {{- end }}
  {{- end }}
  {{- end }}
  # Users: only their status is written.
  - apiGroups: [kaas.dev]
    resources: [kafkausers]
    verbs: [list, watch]
  - apiGroups: [kaas.dev]
    resources: [kafkatopics/status, kafkausers/status]
    verbs: [update]
  # The KafkaCluster: its topic options and its status.
  - apiGroups: [kaas.dev]
    resources: [kafkaclusters]
    resourceNames: [{{ quote $cluster }}]
    verbs: [list, watch]
  - apiGroups: [kaas.dev]
    resources: [kafkaclusters/status]
    resourceNames: [{{ quote $cluster }}]
    verbs: [update]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [list, watch]
  # For the annotation kaas.dev/initial-replicas.
  - apiGroups: [apps]
    resources: [statefulsets/scale]
    resourceNames: [{{ $cluster }}-broker]
    verbs: [patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $cluster }}-controller
subjects:
  - kind: ServiceAccount
    name: {{ $cluster }}-controller
    namespace: {{ quote .Release.Namespace }}
---
# Additional permissions for running the brokers of a KafkaCluster. Whoever creates StatefulSets can run pods with any of the
# namespace's Secrets: keep no other Secrets there.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $cluster }}-controller-brokers
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [create]
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ $cluster }}-broker]
    verbs: [patch]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [create]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    resourceNames: [{{ $cluster }}-broker]
    verbs: [patch]
  # Two for the cluster, and one for each broker and external listener.
  - apiGroups: [""]
    resources: [services]
    verbs: [list, watch, create, patch, delete]
  # The addresses of the brokers' nodes, for the certificate of a nodeport listener.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch]
  # For the claim that is created if storage.size is set.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [create]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    resourceNames: [{{ $cluster }}-data]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $cluster }}-controller-brokers
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $cluster }}-controller-brokers
subjects:
  - kind: ServiceAccount
    name: {{ $cluster }}-controller
    namespace: {{ quote .Release.Namespace }}
