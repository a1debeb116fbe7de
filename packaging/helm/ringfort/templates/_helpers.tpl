{{- define "ringfort.selector" -}}
app.kubernetes.io/name: ringfort
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringfort.labels" -}}
{{ include "ringfort.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The DNS suffix that follows the name of a pod. */}}
{{- define "ringfort.domain" -}}
{{ .Release.Name }}-nodes.{{ .Release.Namespace }}.svc{{ with .Values.domain }}.{{ . }}{{ end }}
{{- end }}

{{/*
A node's configuration. The node itself fills in the variables. The seeds are named one by one: through the name of the Service, the first pod
might discover only itself, and create a cluster on its own. A node accepts at most 32 seeds.
*/}}
{{- define "ringfort.config" -}}
{{- $others := .Values.seeds | default list -}}
version: 1
node:
  name: ${RINGFORT_NODE}
  {{- with .Values.region }}
  region: {{ . | quote }}
  {{- end }}
  rack: ${RINGFORT_RACK:-r1}
  data_dir: /var/lib/ringfort
cluster:
  name: {{ required "set cluster to the name that you gave to `ringfort init`" .Values.cluster | quote }}
  seeds:
    {{- range until (int (min .Values.replicas (sub 32 (len $others)))) }}
    - {{ $.Release.Name }}-{{ . }}.{{ include "ringfort.domain" $ }}:7444
    {{- end }}
    {{- range $others }}
    - {{ . | quote }}
    {{- end }}
listen:
  client: "*:7443"
  peer: "*:7444"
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
storage:
  change_log: 1GiB
{{- if .Values.audit.enabled }}
audit:
  file: /var/log/ringfort/audit.log
  read: {{ toJson .Values.audit.read }}
  write: {{ toJson .Values.audit.write }}
  rotate_size: {{ include "ringfort.auditFileKiB" . }}KiB
  keep_files: {{ .Values.audit.keepFiles }}
{{- end }}
tables_dir: tables.d
{{- end }}

{{/* The size at which the audit file is rotated: the current file and the kept ones share 90% of the volume. */}}
{{- define "ringfort.auditFileKiB" -}}
{{- $size := include "ringfort.text" (list "audit.size" (.Values.audit.size | default "10Gi")) }}
{{- $units := dict "" 1 "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $number := regexFind "^[0-9]+([.][0-9]+)?" $size }}
{{- $unit := get $units (trimPrefix $number $size) }}
{{- if not (and $number $unit) }}{{ fail "audit.size must be a size such as 10Gi" }}{{ end }}
{{- divf (mulf $number $unit 0.9) 1024 (add1 (int .Values.audit.keepFiles | default 8)) | int64 | max 1 | min 1073741824 }}
{{- end }}

{{/* What the pods of nodes and of backups have in common. */}}
{{- define "ringfort.pod" -}}
securityContext:
  runAsNonRoot: true
  runAsUser: 7443
  runAsGroup: 7443
  fsGroup: 7443
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . | quote }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 8 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 8 }}
{{- end }}
{{- end }}

{{- define "ringfort.container" -}}
image: "{{ required "set image.repository to where you have pushed the image" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The URLs of the nodes, by pod name, which their certificates always contain. The CLI accepts at most 32 URLs. */}}
{{- define "ringfort.urls" -}}
{{- range until (int (min .Values.replicas 32)) }}{{ if . }},{{ end }}https://{{ $.Release.Name }}-{{ . }}.{{ include "ringfort.domain" $ }}:7443{{ end }}
{{- end }}

{{- define "ringfort.backupContainer" -}}
{{ include "ringfort.container" . }}
{{- if and .Values.backup.s3.url (or .Values.backup.s3.secret (not (include "ringfort.backupAccount" .))) }}
envFrom:
  - secretRef:
      name: {{ required "set backup.s3.secret to a Secret with the AWS_* variables, or backup.serviceAccount" .Values.backup.s3.secret | quote }}
{{- end }}
resources:
  {{- toYaml .Values.backup.resources | nindent 2 }}
volumeMounts:
  - {name: ca, mountPath: /etc/backup/ca, readOnly: true}
  {{- if .Values.backup.keySecret }}
  - {name: key, mountPath: /etc/backup/key, readOnly: true}
  {{- end }}
  {{- if .Values.backup.claim }}
  - {name: repository, mountPath: /var/backups/ringfort}
  {{- end }}
{{- end }}

{{/* The ServiceAccount of backups. Empty: they have none of their own. */}}
{{- define "ringfort.backupAccount" -}}
{{- with .Values.backup.serviceAccount }}{{ if .name }}{{ .name }}{{ else if .annotations }}{{ $.Release.Name }}-backup{{ end }}{{ end }}
{{- end }}

{{/* Only with OrderedReady does an update wait until all pods are available. The chart 0.2.0 chose Parallel, which cannot change in place. */}}
{{- define "ringfort.policy" -}}
{{ lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name | dig "spec" "podManagementPolicy" "OrderedReady" }}
{{- end }}

{{- define "ringfort.policyAdvice" -}}
This StatefulSet restarts a pod even while another one is down. To end that, run `kubectl --namespace {{ .Release.Namespace }} delete statefulset {{ .Release.Name }} --cascade=orphan`, which keeps the pods, and upgrade again.
{{- end }}

{{/* How the backup commands reach the nodes. */}}
{{- define "ringfort.backupEnv" -}}
env:
  - name: RINGFORT_URL
    value: {{ include "ringfort.urls" . | quote }}
  - name: RINGFORT_CA
    value: /etc/backup/ca/ca.crt
  - name: RINGFORT_TOKEN
    valueFrom:
      secretKeyRef:
        name: {{ required "set backup.tokenSecret to a Secret with a token that may back up" .Values.backup.tokenSecret | quote }}
        key: token
{{- end }}
