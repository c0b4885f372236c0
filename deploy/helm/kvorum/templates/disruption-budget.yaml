apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvorum.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kvorum.selector" . | nindent 6 }}
