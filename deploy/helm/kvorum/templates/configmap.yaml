apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kvorum.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
  {{- with include "kvorum.restoreRecord" . }}
  annotations:
    # Lets a later upgrade tell a new restore from this one.
    kvorum/restore: {{ . | quote }}
  {{- end }}
data:
  cluster.json: | {{- include "kvorum.clusterFile" . | nindent 4 }}
  denied: {{ join "\n" .Values.tls.denied | quote }}
