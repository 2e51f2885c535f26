{{- if .Values.networkPolicy.enabled }}
{{- $cluster := include "kaas.cluster" . }}
{{- /* Workers that an upgrade removes serve clients until their pods are replaced. */}}
{{- $workers := .Values.broker.workers }}
{{- if .Release.IsUpgrade }}
  {{- $workers = lookup "kaas.dev/v1alpha1" "KafkaCluster" .Release.Namespace $cluster | dig "spec" "workers" 1 | max $workers }}
{{- end -}}
# Brokers: clients in this namespace, and in those with the labels of networkPolicy.clientNamespaceLabels, reach the
# listener; brokers reach each other, and so does `kaas admin` in one of them, which asks the others for their health. They
# need no egress except DNS and the object store of backups. Volumes are mounted by the node, outside of these rules; so are probes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $cluster }}-broker
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "broker") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kaas.selector" (list . "broker") | nindent 6 }}
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector: {}
        {{- with .Values.networkPolicy.clientNamespaceLabels }}
        - namespaceSelector:
            matchLabels:
              {{- toYaml . | nindent 14 }}
        {{- end }}
      ports:
        # Any listener, but not the health checks. Single ports are also for network plugins without ranges.
        - { port: 9092, protocol: TCP }
        {{- range untilStep 1 (int $workers) 1 }}
        - { port: {{ add 9092 (mul . 100) }}, protocol: TCP }
        {{- end }}
        - { port: 8081, protocol: TCP }
        - { port: 1024, endPort: 9979, protocol: TCP }
        - { port: 9981, endPort: 65535, protocol: TCP }
    - from:
        - podSelector:
            matchLabels:
              {{- include "kaas.selector" (list . "broker") | nindent 14 }}
    {{- range .Values.listeners }}
    {{- if ne (default "internal" .type) "internal" }}
    {{- $port := .port }}
    - ports:
        - { port: {{ $port }}, protocol: TCP }
        {{- range untilStep 1 (int $workers) 1 }}
        - { port: {{ add $port (mul . 100) }}, protocol: TCP }
        {{- end }}
      {{- with $.Values.networkPolicy.externalFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- end }}
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "kaas.selector" (list . "broker") | nindent 14 }}
    {{- include "kaas.storeEgress" . | nindent 4 }}
---
# Controllers: nobody calls them; they call the brokers, and the API server, whose address differs between clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $cluster }}-controller
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "controller") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kaas.selector" (list . "controller") | nindent 6 }}
  policyTypes:
    - Ingress
    - Egress
  ingress: []
  egress:
    - to:
        - podSelector:
            matchLabels:
              {{- include "kaas.selector" (list . "broker") | nindent 14 }}
    - ports:
        {{- range .Values.networkPolicy.apiServerPorts }}
        - port: {{ . }}
          protocol: TCP
        {{- end }}
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        # OpenShift's DNS pods. Policies see the port after a Service has translated it.
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
{{- if (.Values.standby).enabled }}
---
# The standby: nobody calls it, and it calls only the object store. The other policies stay for the pods that are still stopping.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $cluster }}-standby
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.labels" (list . "standby") | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "kaas.selector" (list . "standby") | nindent 6 }}
  policyTypes:
    - Ingress
    - Egress
  ingress: []
  egress:
    {{- include "kaas.storeEgress" . | nindent 4 }}
{{- end }}
{{- end }}

{{/* The rule for DNS and the object store. */}}
{{- define "kaas.storeEgress" -}}
- ports:
    - port: 53
      protocol: UDP
    - port: 53
      protocol: TCP
    # OpenShift's DNS pods. Policies see the port after a Service has translated it.
    - port: 5353
      protocol: UDP
    - port: 5353
      protocol: TCP
    {{- if (.Values.backup).url }}
    {{- range .Values.networkPolicy.backupPorts }}
    - { port: {{ . }}, protocol: TCP }
    {{- end }}
    {{- end }}
{{- end -}}
