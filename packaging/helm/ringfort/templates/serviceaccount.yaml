{{- include "ringfort.values" . -}}
{{- if and .Values.backup.enabled (.Values.backup.serviceAccount).annotations }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "ringfort.backupAccount" . | quote }}
  labels:
    {{- include "ringfort.labels" . | nindent 4 }}
  annotations:
    {{- toYaml .Values.backup.serviceAccount.annotations | nindent 4 }}
{{- end }}
