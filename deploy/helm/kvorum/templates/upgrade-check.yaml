{{- if not .Values.skipUpgradeCheck }}
{{- $name := include "kvorum.name" . }}
{{- /* The upgrade may change the port or TLS, so the check connects as the installed release requires. */}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- $file := dig "data" "cluster.json" (include "kvorum.clusterFile" .) $installed | fromJson }}
{{- $endpoints := list }}
{{- range $file.members }}{{ $endpoints = append $endpoints .address }}{{ end }}
# The StatefulSet controller replaces the last pod even while another is down, and no disruption budget applies to
# a rollout. If this Job fails, Helm changes nothing.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      # Another name than the members', so that no Service, budget or anti-affinity rule selects this pod.
      labels:
        app.kubernetes.io/name: kvorum-check
        app.kubernetes.io/instance: {{ .Release.Name | quote }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      {{- include "kvorum.podSettings" . | nindent 6 }}
      containers:
        - name: check
          {{- include "kvorum.containerSettings" . | nindent 10 }}
          args:
            - member
            - check-rollout
            - --endpoints={{ join "," $endpoints }}
            - --nodes={{ include "kvorum.pods" . | replace " " "," }}
            - --timeout=10s
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi }
          env:
            {{- if $file.tls }}{{ include "kvorum.clientEnv" . | nindent 12 }}{{ end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
      {{- if $file.tls }}
          volumeMounts: {{- include "kvorum.clientMounts" . | nindent 12 }}
      volumes: {{- include "kvorum.clientVolumes" . | nindent 8 }}
      {{- end }}
{{- end }}
