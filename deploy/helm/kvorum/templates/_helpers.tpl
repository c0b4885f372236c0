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
{{- range $pod := splitList " " (include "kvorum.pods" .) -}}
{{- $address := printf "%s.%s:%d" $pod (include "kvorum.domain" $) (int $.Values.ports.api) -}}
{{- $members = append $members (dict "id" $pod "address" $address) -}}
{{- end -}}
{{- $file := deepCopy (.Values.settings | default dict) -}}
{{- $_ := set $file "name" (include "kvorum.clusterName" .) -}}
{{- $_ = set $file "members" $members -}}
{{- if .Values.tls.enabled -}}
{{- $tls := dict "folder" "/etc/kvorum/tls" "ca" "{id}/ca.crt" "cert" "{id}/tls.crt" "key" "{id}/tls.key" -}}
{{- $_ = set $tls "denied" "/etc/kvorum/config/denied" -}}
{{- $_ = set $tls "clients" .Values.tls.clients -}}
{{- $_ = set $file "tls" $tls -}}
{{- end -}}
{{- toPrettyJson $file -}}
{{- end -}}
