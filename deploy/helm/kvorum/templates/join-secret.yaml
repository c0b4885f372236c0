# Join tokens, by pod name. The operator adds one for a pod that lost its volume. The secret belongs to the
# release, so that no token outlives the cluster that issued it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "kvorum.name" . }}-join
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
type: Opaque
