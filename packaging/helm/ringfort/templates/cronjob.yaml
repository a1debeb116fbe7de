{{- include "ringfort.values" . -}}
{{- $log := .Values.backup.log | default dict }}
{{- if and $log.enabled (not .Values.backup.enabled) }}
{{- fail "backup.log.enabled needs backup.enabled, because the log is replayed over a backup" }}
{{- end }}
{{- if .Values.backup.enabled }}
{{- $backup := .Values.backup }}
{{- if eq (empty $backup.s3.url) (empty $backup.claim) }}
{{- fail "set either backup.s3.url or backup.claim" }}
{{- end }}
{{- /* Anything else would be a directory in the pod. */}}
{{- if and $backup.s3.url (not (hasPrefix "s3://" $backup.s3.url)) }}
{{- fail "backup.s3.url must look like s3://BUCKET/PREFIX" }}
{{- end }}
{{- if contains "--endpoint" (toJson (list $backup.options $log.options)) }}
{{- fail "prune would not get --endpoint: put AWS_ENDPOINT_URL into backup.s3.secret" }}
{{- end }}
{{- $repository := $backup.s3.url | default "/var/backups/ringfort/repository" }}
{{- $key := ternary (list) (list "--encryption-key" "/etc/backup/key/key") (empty $backup.keySecret) }}
{{- $prune := concat (list "ringfort" "backup" "prune" "--from" $repository "--keep" $backup.keep) $key (ternary (list) (list "--keep-log" $log.keep) (empty $log.keep)) | toStrings }}
{{- range $job := ternary (list "backup" "backup-log") (list "backup") (not (not $log.enabled)) }}
{{- $isLog := eq $job "backup-log" }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $.Release.Name }}-{{ $job }}
  labels:
    {{- include "ringfort.labels" $ | nindent 4 }}
spec:
  schedule: {{ ternary ($log.schedule | default "*/5 * * * *") $backup.schedule $isLog | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # The next run of `backup log` comes soon enough.
      backoffLimit: {{ ternary 0 2 $isLog }}
      activeDeadlineSeconds: {{ $backup.deadlineSeconds | default 82800 | int }}
      template:
        metadata:
          # These labels differ from those of the nodes, or the Services and the disruption budget would count this pod.
          labels:
            app.kubernetes.io/name: ringfort-backup
            app.kubernetes.io/instance: {{ $.Release.Name | quote }}
        spec:
          restartPolicy: Never
          {{- with include "ringfort.backupAccount" $ }}
          serviceAccountName: {{ . | quote }}
          {{- end }}
          automountServiceAccountToken: false
          enableServiceLinks: false
          {{- include "ringfort.pod" $ | nindent 10 }}
          {{- if $isLog }}
          containers:
            - name: log
              command: {{ concat (list "ringfort" "backup" "log" "--to" $repository) $key ($log.options | default list) | toStrings | toJson }}
              {{- include "ringfort.backupEnv" $ | nindent 14 }}
              {{- include "ringfort.backupContainer" $ | nindent 14 }}
          {{- else }}
          initContainers:
            # Prune first, or a full repository would block all backups. The newest backup is kept. A failure (no backup yet) is ignored.
            - name: make-room
              command: {{ concat (list "sh" "-c" "\"$@\" || true" "sh") $prune | toJson }}
              {{- include "ringfort.backupContainer" $ | nindent 14 }}
            - name: create
              command: {{ concat (list "ringfort" "backup" "create" "--to" $repository) $key $backup.options | toStrings | toJson }}
              {{- include "ringfort.backupEnv" $ | nindent 14 }}
              {{- include "ringfort.backupContainer" $ | nindent 14 }}
          containers:
            - name: prune
              command: {{ toJson $prune }}
              {{- include "ringfort.backupContainer" $ | nindent 14 }}
          {{- end }}
          volumes:
            - name: ca
              secret:
                secretName: {{ $.Values.secret | default $.Release.Name | quote }}
                # Mount only the CA certificate, and not the private keys of the nodes.
                items:
                  - {key: ca.crt, path: ca.crt}
                defaultMode: 288
            {{- with $backup.keySecret }}
            - name: key
              secret:
                secretName: {{ . | quote }}
                # 0440: the CLI rejects a key file that every user may read.
                defaultMode: 288
            {{- end }}
            {{- with $backup.claim }}
            - name: repository
              persistentVolumeClaim:
                claimName: {{ . | quote }}
            {{- end }}
{{- end }}
{{- end }}
