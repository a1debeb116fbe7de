{{- include "ringfort.values" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name | quote }}
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
data:
  ringfort.yaml: |
    {{- mergeOverwrite (include "ringfort.config" . | fromYaml) .Values.config | toYaml | nindent 4 }}
  {{- (.Files.Glob "files/*.sh").AsConfig | nindent 2 }}
  pods: |
    {{- range until (int .Values.replicas) }}
    {{ $.Release.Name }}-{{ . }}.{{ include "ringfort.domain" $ }}
    {{- end }}
  {{- range $name, $table := .Values.tables }}
  {{- /* Helm reads YAML 1.1, where a bare n is false. */}}
  {{- with $table.replication }}{{ if hasKey . "false" }}{{ $_ := unset (set . "n" (get . "false")) "false" }}{{ end }}{{ end }}
  {{- /* Helm merges the chart's own n into the table `default`. */}}
  {{- if and (eq $name "default") (dig "replication" "regions" nil $table) }}{{ $_ := unset $table.replication "n" }}{{ end }}
  table-{{ $name }}.yaml: |
    {{- merge (dict "version" 1 "table" $name) $table | toYaml | nindent 4 }}
  {{- end }}
