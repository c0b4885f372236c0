{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "kvorum.name" . | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "kvorum.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The members, the upgrade check and the job for off-site copies.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: {{ .Release.Name | quote }}
            matchExpressions:
              - { key: app.kubernetes.io/name, operator: In, values: [kvorum, kvorum-check, kvorum-offsite] }
      ports:
        - { protocol: TCP, port: api }
    # Probes come from addresses that no selector describes. This port serves nothing else.
    - ports:
        - { protocol: TCP, port: health }
    {{- /* A rule with an empty list of sources would admit everything. */}}
    {{- with $policy.clients }}
    - from: {{- toYaml . | nindent 8 }}
      ports:
        - { protocol: TCP, port: api }
        {{- with dig "etcd" "listen" "" ($.Values.settings | default dict) }}
        - { protocol: TCP, port: {{ splitList ":" . | last | atoi }} }
        {{- end }}
    {{- end }}
{{- end }}
