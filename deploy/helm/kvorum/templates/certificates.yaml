{{- if and (or .Values.tls.extraDnsNames .Values.tls.extraIpAddresses) (not .Values.tls.issuerRef.name) }}
{{- fail "tls.extraDnsNames and tls.extraIpAddresses need tls.issuerRef.name; to add names to your own certificates, use --host of kvorum cert" }}
{{- end }}
{{- if .Values.tls.issuerRef.name }}
{{- $name := include "kvorum.name" . }}
{{- $cluster := include "kvorum.clusterName" . }}
{{- range $pod := splitList " " (include "kvorum.pods" .) }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $pod }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" $ | nindent 4 }}
spec:
  secretName: {{ $pod }}-tls
  commonName: {{ $pod }}
  uris:
    - kvorum://{{ $cluster }}/node/{{ $pod }}
  {{- $hosts := include "kvorum.hosts" (dict "root" $ "pods" (list $pod)) | splitList " " }}
  dnsNames: {{- concat $hosts ($.Values.tls.extraDnsNames | default list) | uniq | toYaml | nindent 4 }}
  {{- with $.Values.tls.extraIpAddresses }}
  ipAddresses: {{- toYaml . | nindent 4 }}
  {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  issuerRef: {{- toYaml $.Values.tls.issuerRef | nindent 4 }}
---
{{- end }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-client
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}-client-tls
  commonName: {{ .Values.tls.user | quote }}
  uris:
    - kvorum://{{ $cluster }}/user/{{ .Values.tls.user }}
  usages: [digital signature, client auth]
  privateKey: { algorithm: ECDSA, size: 256 }
  issuerRef: {{- toYaml .Values.tls.issuerRef | nindent 4 }}
{{- end }}
