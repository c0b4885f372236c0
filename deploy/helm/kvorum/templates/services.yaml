apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvorum.name" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # No pod is ready before the members have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "kvorum.selector" . | nindent 4 }}
  ports:
    - name: api
      port: {{ int .Values.ports.api }}
      targetPort: api
    {{- with dig "etcd" "listen" "" (.Values.settings | default dict) }}
    - name: etcd
      port: {{ splitList ":" . | last | atoi }}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvorum.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  selector: {{- include "kvorum.selector" . | nindent 4 }}
  ports:
    - name: api
      port: {{ int .Values.ports.api }}
      targetPort: api
    {{- with dig "etcd" "listen" "" (.Values.settings | default dict) }}
    - name: etcd
      port: {{ splitList ":" . | last | atoi }}
    {{- end }}
