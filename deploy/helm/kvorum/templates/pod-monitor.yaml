{{- $monitor := .Values.podMonitor | default dict }}
{{- if $monitor.enabled }}
{{- $name := include "kvorum.name" . }}
{{- $secret := $monitor.tlsSecret | default (printf "%s-client-tls" $name) }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | fromYaml | merge (deepCopy ($monitor.labels | default dict)) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kvorum.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: api
      path: /metrics
      interval: {{ $monitor.interval | default "15s" }}
      relabelings:
        # The alert rules need "kvorum" in the job's name.
        - { action: replace, targetLabel: job, replacement: {{ ternary $name (printf "%s-kvorum" $name) (contains "kvorum" $name) | quote }} }
        # A pod keeps its name across restarts, but not its address.
        - { action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
      {{- with $monitor.tokenSecret }}
      authorization:
        credentials: { name: {{ . | quote }}, key: token }
      {{- end }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig:
        # Prometheus dials the pod's address, which no certificate names.
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        {{- $bundle := .Values.tls.caBundle | default dict }}
        ca:
          {{- if $bundle.configMap }}
          configMap: { name: {{ $bundle.configMap | quote }}, key: {{ $bundle.key | default "ca.crt" | quote }} }
          {{- else if $bundle.secret }}
          secret: { name: {{ $bundle.secret | quote }}, key: {{ $bundle.key | default "ca.crt" | quote }} }
          {{- else }}
          secret: { name: {{ $secret | quote }}, key: ca.crt }
          {{- end }}
        cert:
          secret: { name: {{ $secret | quote }}, key: tls.crt }
        keySecret: { name: {{ $secret | quote }}, key: tls.key }
      {{- end }}
{{- end }}
