{{- define "ringfort.selector" -}}
app.kubernetes.io/name: ringfort
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringfort.labels" -}}
{{ include "ringfort.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* What follows the name of a pod in its DNS name. */}}
{{- define "ringfort.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/*
A node's configuration. The node itself fills in the variables. The seeds are named one by one: through the name of the Service, the first pod
could find only itself, and found a cluster alone. A node takes at most 32.
*/}}
{{- define "ringfort.config" -}}
version: 1
node:
  name: ${RINGFORT_NODE}
  rack: ${RINGFORT_RACK:-r1}
  data_dir: /var/lib/ringfort
cluster:
  name: {{ required "set cluster to the name that you gave to `ringfort init`" .Values.cluster | quote }}
  seeds:
    {{- range until (int (min .Values.replicas 32)) }}
    - {{ $.Release.Name }}-{{ . }}.{{ include "ringfort.domain" $ }}:7444
    {{- end }}
listen:
  client: 0.0.0.0:7443
  peer: 0.0.0.0:7444
advertise:
  client: ${RINGFORT_NODE}.{{ include "ringfort.domain" . }}:7443
  peer: ${RINGFORT_NODE}.{{ include "ringfort.domain" . }}:7444
tls:
  ca: /etc/ringfort/secret/ca.crt
  cert: /etc/ringfort/secret/${RINGFORT_NODE}.crt
  key: /etc/ringfort/secret/${RINGFORT_NODE}.key
  crl: /etc/ringfort/secret/crl.pem
auth:
  tokens_file: /etc/ringfort/secret/tokens.yaml
tables_dir: tables.d
{{- end }}
