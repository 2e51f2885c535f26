{{- $cluster := include "kaas.cluster" . -}}
{{- $nfs := .Values.volume.nfs -}}
{{- if not .Values.volume.existingClaim }}
{{- /* PersistentVolumes have no namespace. A claim cannot change its volume, so an existing name stays. */}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "%s-data" $cluster) }}
{{- $volume := default (dig "spec" "volumeName" (printf "%s-data.%s" $cluster .Release.Namespace) $claim) $nfs.volumeName }}
# The one volume of all brokers and controllers. It holds every record, so it stays when the release is uninstalled.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $cluster }}-data
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
    kaas.dev/storage: "true"
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes:
    {{- toYaml .Values.volume.accessModes | nindent 4 }}
  resources:
    requests:
      storage: {{ .Values.volume.size }}
  {{- if $nfs.server }}
  storageClassName: ""
  volumeName: {{ quote $volume }}
  {{- else if not (kindIs "invalid" .Values.volume.storageClassName) }}
  storageClassName: {{ .Values.volume.storageClassName | quote }}
  {{- end }}
{{- if $nfs.server }}
---
# The options are explained in kustomize/components/volume-nfs/volume.yaml.
apiVersion: v1
kind: PersistentVolume
metadata:
  name: {{ quote $volume }}
  labels:
    {{- include "kaas.commonLabels" . | nindent 4 }}
    kaas.dev/storage: "true"
  annotations:
    helm.sh/resource-policy: keep
spec:
  capacity:
    storage: {{ .Values.volume.size }}
  accessModes:
    {{- toYaml .Values.volume.accessModes | nindent 4 }}
  persistentVolumeReclaimPolicy: Retain
  storageClassName: ""
  claimRef:
    apiVersion: v1
    kind: PersistentVolumeClaim
    namespace: {{ quote .Release.Namespace }}
    name: {{ $cluster }}-data
  nfs:
    server: {{ quote $nfs.server }}
    path: {{ required "volume.nfs.path is required: the folder that the server exports" $nfs.path | quote }}
  mountOptions:
    {{- toYaml $nfs.mountOptions | nindent 4 }}
{{- end }}
{{- end }}
{{- if and (not (has "ReadWriteMany" .Values.volume.accessModes)) (or (gt (int .Values.broker.replicas) 1) (gt (int .Values.controller.replicas) 1)) }}
{{- fail "volume.accessModes: more than one broker or controller needs ReadWriteMany" }}
{{- end }}
