{{/* Names, labels and the cluster file, which several templates share. */}}

{{- define "kvorum.name" -}}
{{- $derived := ternary .Release.Name (printf "%s-kvorum" .Release.Name) (contains "kvorum" .Release.Name) -}}
{{- .Values.fullnameOverride | default $derived -}}
{{- end -}}

{{- define "kvorum.clusterName" -}}
{{- .Values.clusterName | default (include "kvorum.name" .) -}}
{{- end -}}

{{/* The domain of the headless service, below which each pod has its name. */}}
{{- define "kvorum.domain" -}}
{{- printf "%s-peers.%s.svc.%s" (include "kvorum.name" .) .Release.Namespace .Values.clusterDomain -}}
{{- end -}}

{{/* The names of the pods, separated by spaces. */}}
{{- define "kvorum.pods" -}}
{{- range $ordinal := until (int .Values.replicas) -}}
{{- if $ordinal }} {{ end }}{{ include "kvorum.name" $ }}-{{ $ordinal }}
{{- end -}}
{{- end -}}

{{/* The names by which cluster DNS resolves the services and the given pods, separated by spaces. */}}
{{- define "kvorum.hosts" -}}
{{- $name := include "kvorum.name" .root -}}
{{- $bases := list $name (printf "%s-peers" $name) -}}
{{- range .pods }}{{ $bases = append $bases (printf "%s.%s-peers" . $name) }}{{ end -}}
{{- $hosts := list -}}
{{- range $bases -}}
{{- $inNamespace := printf "%s.%s" . $.root.Release.Namespace -}}
{{- $hosts = concat $hosts (list . $inNamespace (printf "%s.svc" $inNamespace) (printf "%s.svc.%s" $inNamespace $.root.Values.clusterDomain)) -}}
{{- end -}}
{{- join " " $hosts -}}
{{- end -}}

{{- define "kvorum.selector" -}}
app.kubernetes.io/name: kvorum
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "kvorum.labels" -}}
{{ include "kvorum.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/*
Not empty if the members save a backup every hour. As in `kvorum start`, a flag overrides a variable, which overrides
the settings. An interval from `valueFrom` is unknown here, and counts as an hour.
*/}}
{{- define "kvorum.hasHourlyBackups" -}}
{{- $backup := (.Values.settings | default dict).backup | default dict -}}
{{- $directory := $backup.directory -}}
{{- $interval := printf "%dms" (int64 ($backup.intervalMs | default 3600000)) -}}
{{- range .Values.extraEnv -}}
{{- if eq .name "KVORUM_BACKUP_DIR" }}{{ $directory = or .value .valueFrom $directory }}{{ end -}}
{{- if and (eq .name "KVORUM_BACKUP_INTERVAL") (or .value .valueFrom) }}{{ $interval = .value | default "1h" }}{{ end -}}
{{- end -}}
{{- $previous := "" -}}
{{- range .Values.extraArgs -}}
{{- if regexMatch "^--backup-dir(=|$)" . }}{{ $directory = true }}{{ end -}}
{{- if hasPrefix "--backup-interval=" . }}{{ $interval = trimPrefix "--backup-interval=" . }}{{ end -}}
{{- if eq $previous "--backup-interval" }}{{ $interval = . }}{{ end -}}
{{- $previous = . -}}
{{- end -}}
{{- if and $directory (regexMatch "^(1(\\.0+)?h|60m|3600s|3600000ms)$" (toString $interval)) }}true{{ end -}}
{{- end -}}

{{- define "kvorum.clusterFile" -}}
{{- $members := list -}}
{{- $priorities := .Values.leaderPriorities | default list -}}
{{- range $ordinal, $pod := splitList " " (include "kvorum.pods" .) -}}
{{- $address := printf "%s.%s:%d" $pod (include "kvorum.domain" $) (int $.Values.ports.api) -}}
{{- $member := dict "id" $pod "address" $address -}}
{{- if lt $ordinal (len $priorities) -}}
{{- with index $priorities $ordinal }}{{ $_ := set $member "priority" (int .) }}{{ end -}}
{{- end -}}
{{- $members = append $members $member -}}
{{- end -}}
{{- $file := deepCopy (.Values.settings | default dict) -}}
{{- $_ := set $file "name" (include "kvorum.clusterName" .) -}}
{{- $_ = set $file "members" $members -}}
{{- /* Hourly backups cover every moment only if history is retained for longer than an hour. */ -}}
{{- $hasHourlyBackups := include "kvorum.hasHourlyBackups" . -}}
{{- $history := $file.history | default dict -}}
{{- if and (or $hasHourlyBackups (.Values.offsite | default dict).enabled) (not (hasKey $history "keepMs")) -}}
{{- $_ = set $file "history" (set $history "keepMs" 4500000) -}}
{{- end -}}
{{- if .Values.tls.enabled -}}
{{- $tls := dict "folder" "/etc/kvorum/tls" "ca" "{id}/ca.crt" "cert" "{id}/tls.crt" "key" "{id}/tls.key" -}}
{{- $_ = set $tls "denied" "/etc/kvorum/config/denied" -}}
{{- $_ = set $tls "clients" .Values.tls.clients -}}
{{- with include "kvorum.caBundleFile" . }}{{ $_ = set $tls "ca" . }}{{ end -}}
{{- $_ = set $file "tls" $tls -}}
{{- else -}}
{{- /* Without TLS, the HTTP API serves only the names that it knows. */ -}}
{{- $http := $file.http | default dict -}}
{{- $hosts := $http.hosts | default list -}}
{{- range include "kvorum.hosts" (dict "root" . "pods" (include "kvorum.pods" . | splitList " ")) | splitList " " -}}
{{- $hosts = append $hosts . -}}
{{- if hasSuffix (printf ".svc.%s" $.Values.clusterDomain) . }}{{ $hosts = append $hosts (printf "%s." .) }}{{ end -}}
{{- end -}}
{{- $_ = set $file "http" (set $http "hosts" (uniq $hosts)) -}}
{{- end -}}
{{- toPrettyJson $file -}}
{{- end -}}

{{/*
The live data, in MiB, that a volume holds by the sizing rule of docs/operations/capacity.md. A tenth of the volume is
left to the file system.
*/}}
{{- define "kvorum.dataMebibytesMax" -}}
{{- $size := .Values.persistence.size -}}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 "Pi" 1125899906842624 -}}
{{- $bytes := mulf (regexFind "^[0-9.]+" $size) (get $units (regexFind "[A-Za-z]+$" $size)) 0.9 -}}
{{- divf (subf (divf $bytes 1048576) 2048) 6 | floor | int64 | max 0 -}}
{{- end -}}
