apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
data:
  cluster.json: | {{- include "kvorum.clusterFile" . | nindent 4 }}
  denied: {{ join "\n" .Values.tls.denied | quote }}
