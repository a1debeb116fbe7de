apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
data:
  ringfort.yaml: |
    {{- mergeOverwrite (include "ringfort.config" . | fromYaml) .Values.config | toYaml | nindent 4 }}
  {{- range $name, $table := .Values.tables }}
  table-{{ $name }}.yaml: |
    {{- merge (dict "version" 1 "table" $name) $table | toYaml | nindent 4 }}
  {{- end }}
