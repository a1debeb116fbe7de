{{/*
A value as text; takes (list NAME VALUE). Helm reads each bare number as a float, and prints 20261228 as 2.0261228e+07. Whole numbers get their digits
back. For other values the original spelling is lost (1.10 has become 1.1, and no has become false), so they are rejected.
*/}}
{{- define "ringfort.text" -}}
{{- $value := last . }}
{{- if or (kindIs "string" $value) (kindIs "int64" $value) }}{{ $value }}
{{- else if regexMatch "^-?[0-9]{1,15}$" (toJson $value) }}{{ toJson $value }}
{{- else if not (kindIs "invalid" $value) }}{{ fail (printf "put %s in quotes: YAML has read it as %v" (first .) $value) }}
{{- end }}
{{- end }}

{{/* Normalises the types of the values in place, and rejects values that would be misread. It prints nothing. Every template calls it first. */}}
{{- define "ringfort.values" -}}
{{- /* `helm upgrade --reuse-values` from an earlier chart has no `audit` section. */}}
{{- $_ := set .Values "audit" (.Values.audit | default dict) }}
{{- $_ := set .Values.audit "keepFiles" (include "ringfort.text" (list "audit.keepFiles" .Values.audit.keepFiles) | default "0") }}
{{- if not (regexMatch "^(0|[1-9][0-9]{0,4})$" .Values.audit.keepFiles) }}{{ fail "audit.keepFiles must be a number of files, such as 8" }}{{ end }}
{{- range list "read" "write" }}
  {{- if kindIs "bool" (get $.Values.audit .) }}{{ $_ := set $.Values.audit . (ternary (list "*") list (get $.Values.audit .)) }}{{ end }}
{{- end }}
{{- $kinds := dict
  "name" (list "cluster" "region")
  "optional" (list "image.tag" "secret" "domain" "storage.className" "backup.tokenSecret" "backup.keySecret" "backup.claim" "backup.s3.secret" "backup.serviceAccount.name")
  "list" (list "image.pullSecrets" "backup.options" "audit.read" "audit.write")
  "switch" (list "racksFromZones" "onePerMachine" "backup.enabled" "audit.enabled") }}
{{- range $kind, $paths := $kinds }}
  {{- range $path := $paths }}
    {{- $map := $.Values }}
    {{- range initial (splitList "." $path) }}{{ $map = get $map . | default dict }}{{ end }}
    {{- $key := last (splitList "." $path) }}
    {{- $value := get $map $key }}
    {{- if eq $kind "list" }}
      {{- $texts := list }}
      {{- range $value | default list }}{{ $texts = append $texts (include "ringfort.text" (list $path .)) }}{{ end }}
      {{- $_ := set $map $key $texts }}
    {{- else if eq $kind "switch" }}
      {{- $word := $value | default false | toString | lower }}
      {{- $on := has $word (list "true" "yes" "on" "y" "1") }}
      {{- if not (or $on (has $word (list "false" "no" "off" "n" "0"))) }}{{ fail (print $path " must be true or false") }}{{ end }}
      {{- $_ := set $map $key $on }}
    {{- else if or (eq $kind "name") (ne (toJson $value) "false") }}
      {{- $_ := set $map $key (include "ringfort.text" (list $path $value)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not (regexMatch "^[0-9]+$" (toString .Values.replicas)) }}{{ fail "replicas must be a number of pods, such as 3" }}{{ end }}
{{- if gt (len (.Values.seeds | default list)) 32 }}{{ fail "seeds must be a list of at most 32 addresses" }}{{ end }}
{{- if and (or .Values.audit.read .Values.audit.write) (not .Values.audit.enabled) }}{{ fail "set audit.enabled, or remove audit.read and audit.write" }}{{ end }}
{{- if .Values.backup.enabled }}
  {{- /* The units of src/config/spelling.c. With an unknown unit, no backup would ever be deleted. */}}
  {{- $unit := "(m|(?i:ms|msec|(milli)?seconds?|s|secs?|mins?|minutes?|h|hrs?|hours?|d|days?|w|weeks?))" }}
  {{- if not (regexMatch (printf "^(0|([0-9]*[.]?[0-9]+ *%s *)+)$" $unit) (toString .Values.backup.keep)) }}
    {{- fail "backup.keep must be a time with a unit, such as 14d or 36h" }}
  {{- end }}
  {{- if lt (.Values.backup.deadlineSeconds | default 1 | int) 1 }}{{ fail "backup.deadlineSeconds must be a number of seconds, such as 82800" }}{{ end }}
{{- end }}
{{- end }}
