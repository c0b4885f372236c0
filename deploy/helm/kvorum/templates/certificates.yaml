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
  dnsNames: {{- include "kvorum.hosts" (dict "root" $ "pods" (list $pod)) | splitList " " | toYaml | nindent 4 }}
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
