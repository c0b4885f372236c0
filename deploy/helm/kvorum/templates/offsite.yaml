{{- $offsite := .Values.offsite | default dict }}
{{- if $offsite.enabled }}
{{- $name := include "kvorum.name" . }}
{{- $recipients := $offsite.recipients | default (dig "backup" "recipients" list (.Values.settings | default dict)) }}
{{- range $field := list "remote" "rcloneSecret" "rcloneImage" "schedule" "keep" "deadlineSeconds" }}
{{- if not (get $offsite $field) }}
{{- fail (printf "offsite.enabled needs offsite.%s: see docs/operations/offsite.md" $field) }}
{{- end }}
{{- end }}
{{- if not $recipients }}
{{- fail "off-site copies are always encrypted: set offsite.recipients to one or more age public keys" }}
{{- end }}
{{- if and $offsite.tlsSecret (not .Values.tls.enabled) }}
{{- fail "offsite.tlsSecret has no effect with tls.enabled=false: enable TLS, or remove it" }}
{{- end }}
{{- if gt (len $name) 44 }}
{{- fail (printf "with offsite.enabled, the name %q must have at most 44 characters, because a CronJob's name is limited to 52" $name) }}
{{- end }}
{{- $endpoints := list }}
{{- range (include "kvorum.clusterFile" . | fromJson).members }}{{ $endpoints = append $endpoints .address }}{{ end }}
{{- $container := include "kvorum.containerSettings" . | fromYaml }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-offsite
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  schedule: {{ $offsite.schedule | quote }}
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 3
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that hangs must fail, or no later one would start.
      activeDeadlineSeconds: {{ int $offsite.deadlineSeconds }}
      template:
        metadata:
          # Another name than the members', so that no Service, budget or anti-affinity rule selects this pod.
          labels:
            app.kubernetes.io/name: kvorum-offsite
            app.kubernetes.io/instance: {{ .Release.Name | quote }}
            {{- with .Values.podLabels }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with .Values.podAnnotations }}
          annotations: {{- toYaml . | nindent 12 }}
          {{- end }}
        spec:
          restartPolicy: Never
          {{- include "kvorum.podSettings" . | nindent 10 }}
          {{- with $offsite.serviceAccountName }}
          serviceAccountName: {{ . | quote }}
          {{- end }}
          initContainers:
            # The kvorum image has neither rclone, which is a static binary, nor the public CAs.
            - name: rclone
              image: {{ $offsite.rcloneImage | quote }}
              command: [cp, /usr/local/bin/rclone, /etc/ssl/certs/ca-certificates.crt, /opt/rclone/]
              {{- pick $container "securityContext" "terminationMessagePolicy" | toYaml | nindent 14 }}
              {{- with $offsite.resources }}
              resources: {{- toYaml . | nindent 16 }}
              {{- end }}
              volumeMounts:
                - { name: rclone, mountPath: /opt/rclone }
          containers:
            - name: upload
              {{- omit $container "command" | toYaml | nindent 14 }}
              command: [node, /opt/kvorum/deploy/offsite/upload-backup.mjs]
              {{- with $offsite.extraArgs }}
              args: {{- toYaml . | nindent 16 }}
              {{- end }}
              {{- with $offsite.resources }}
              resources: {{- toYaml . | nindent 16 }}
              {{- end }}
              env:
                - { name: PATH, value: '/opt/rclone:/usr/local/bin:/usr/bin:/bin' }
                - { name: SSL_CERT_FILE, value: /opt/rclone/ca-certificates.crt }
                - { name: HOME, value: /mnt/scratch }
                - { name: TMPDIR, value: /mnt/scratch }
                - { name: RCLONE_CONFIG, value: /etc/kvorum/rclone/rclone.conf }
                - { name: KVORUM_ENDPOINTS, value: {{ join "," $endpoints | quote }} }
                - { name: KVORUM_BACKUP_RECIPIENTS, value: {{ join "," $recipients | quote }} }
                - { name: KVORUM_OFFSITE_REMOTE, value: {{ $offsite.remote | quote }} }
                - { name: KVORUM_OFFSITE_KEEP, value: {{ int $offsite.keep | quote }} }
                {{- if $offsite.tokenSecret }}
                - { name: KVORUM_TOKEN_FILE, value: /etc/kvorum/token/token }
                {{- end }}
                {{- if .Values.tls.enabled }}{{ include "kvorum.clientEnv" . | nindent 16 }}{{ end }}
                {{- with $offsite.extraEnv }}{{ toYaml . | nindent 16 }}{{ end }}
              volumeMounts:
                - { name: rclone, mountPath: /opt/rclone, readOnly: true }
                - { name: rclone-config, mountPath: /etc/kvorum/rclone, readOnly: true }
                - { name: scratch, mountPath: /mnt/scratch }
                {{- if $offsite.tokenSecret }}
                - { name: token, mountPath: /etc/kvorum/token, readOnly: true }
                {{- end }}
                {{- if .Values.tls.enabled }}{{ include "kvorum.clientMounts" . | nindent 16 }}{{ end }}
          volumes:
            - { name: rclone, emptyDir: {} }
            - { name: scratch, emptyDir: {} }
            - name: rclone-config
              secret: { secretName: {{ $offsite.rcloneSecret | quote }}, defaultMode: 288 } # 0440
            {{- with $offsite.tokenSecret }}
            - name: token
              secret: { secretName: {{ . | quote }}, defaultMode: 288 }
            {{- end }}
            {{- if .Values.tls.enabled }}
            {{- $volumes := include "kvorum.clientVolumes" . | fromYamlArray }}
            {{- with $offsite.tlsSecret }}{{ $_ := set (first $volumes).secret "secretName" . }}{{ end }}
            {{- toYaml $volumes | nindent 12 }}
            {{- end }}
{{- end }}
