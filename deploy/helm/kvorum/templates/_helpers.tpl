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
