{{/* The parts that the members' pods, their restore and the upgrade check share. */}}

{{- define "kvorum.podSettings" -}}
automountServiceAccountToken: false
# A service named kvorum would otherwise add KVORUM_* variables.
enableServiceLinks: false
{{- with .Values.podSecurityContext }}
securityContext: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $field }}
{{ $field }}: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "kvorum.containerSettings" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command: [kvorum]
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities:
    drop: [ALL]
{{- end -}}

{{- define "kvorum.nodeEnv" -}}
- name: KVORUM_NODE
  valueFrom:
    fieldRef:
      fieldPath: metadata.name
# A subdirectory, because the root of a volume belongs to root and may hold lost+found.
- name: KVORUM_DATA_DIR
  value: /var/lib/kvorum/data
# Backup commands need temporary space, and the root is read-only. An emptyDir would make kubectl drain refuse the pod.
- name: TMPDIR
  value: /var/lib/kvorum
{{- end -}}

{{/* The path of the CA bundle; empty without one. */}}
{{- define "kvorum.caBundleFile" -}}
{{- $bundle := .Values.tls.caBundle | default dict -}}
{{- if or $bundle.configMap $bundle.secret }}/etc/kvorum/trust/ca.crt{{ end -}}
{{- end -}}

{{- define "kvorum.clientEnv" -}}
- name: KVORUM_CA
  value: {{ include "kvorum.caBundleFile" . | default "/etc/kvorum/client/ca.crt" }}
- name: KVORUM_CERT
  value: /etc/kvorum/client/tls.crt
- name: KVORUM_CERT_KEY
  value: /etc/kvorum/client/tls.key
{{- end -}}

{{- define "kvorum.clientMounts" -}}
- { name: client, mountPath: /etc/kvorum/client, readOnly: true }
{{- if include "kvorum.caBundleFile" . }}
- { name: trust, mountPath: /etc/kvorum/trust, readOnly: true }
{{- end }}
{{- end -}}

{{- define "kvorum.clientVolumes" -}}
- name: client
  secret:
    secretName: {{ include "kvorum.name" . }}-client-tls
    defaultMode: 288
{{- if include "kvorum.caBundleFile" . }}
{{- $bundle := .Values.tls.caBundle }}
- name: trust
  projected:
    sources:
      - {{ ternary "secret" "configMap" (empty $bundle.configMap) }}:
          name: {{ $bundle.configMap | default $bundle.secret | quote }}
          items:
            - { key: {{ $bundle.key | default "ca.crt" | quote }}, path: ca.crt }
{{- end }}
{{- end -}}

{{/* The secret of a cluster that starts closed; empty without one. */}}
{{- define "kvorum.accessSecret" -}}
{{- (.Values.initialAccess | default dict).secretName | default "" -}}
{{- end -}}

{{/* The file that records the restore, relative to its volume; empty without a restore. */}}
{{- define "kvorum.restoreRecord" -}}
{{- $restore := .Values.restore | default dict -}}
{{- if $restore.file -}}
{{- list $restore.file "restored" .Release.Namespace (include "kvorum.name" .) $restore.id | compact | join "." -}}
{{- end -}}
{{- end -}}

{{/* An init container, so that no probe limits the restore and the node never sees the private key. */}}
{{- define "kvorum.restoreContainer" -}}
- name: restore
  {{- include "kvorum.containerSettings" . | nindent 2 }}
  args:
    - backup
    - restore
    - {{ printf "/mnt/restore/%s" .Values.restore.file | quote }}
    - --cluster=/etc/kvorum/config/cluster.json
    - --node=$(KVORUM_NODE)
    - --data-dir=$(KVORUM_DATA_DIR)
    - {{ printf "--once=/mnt/restore/%s" (include "kvorum.restoreRecord" .) | quote }}
    - --join-token-file=/etc/kvorum/join/$(KVORUM_NODE)
    {{- if .Values.restore.identitySecret }}
    - --identity=/etc/kvorum/identity/identity
    {{- end }}
    {{- if include "kvorum.accessSecret" . }}
    - --initial-access=/etc/kvorum/access/access.yaml
    {{- end }}
    {{- if .Values.restore.acceptDataLoss }}
    - --accept-data-loss
    {{- end }}
    {{- with .Values.restore.extraArgs }}{{ toYaml . | nindent 4 }}{{ end }}
  env:
    {{- include "kvorum.nodeEnv" . | nindent 4 }}
    {{- if .Values.tls.enabled }}{{ include "kvorum.clientEnv" . | nindent 4 }}{{ end }}
    {{- with .Values.extraEnv }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- with .Values.resources }}
  resources: {{- toYaml . | nindent 4 }}
  {{- end }}
  volumeMounts:
    - { name: data, mountPath: /var/lib/kvorum }
    - { name: config, mountPath: /etc/kvorum/config, readOnly: true }
    - { name: join, mountPath: /etc/kvorum/join, readOnly: true }
    {{- if include "kvorum.accessSecret" . }}
    - { name: initial-access, mountPath: /etc/kvorum/access, readOnly: true }
    {{- end }}
    - { name: {{ .Values.restore.volume | quote }}, mountPath: /mnt/restore }
    {{- if .Values.restore.identitySecret }}
    - { name: restore-identity, mountPath: /etc/kvorum/identity, readOnly: true }
    {{- end }}
    {{- if .Values.tls.enabled }}{{ include "kvorum.clientMounts" . | nindent 4 }}{{ end }}
{{- end -}}

{{/* The chart's own flags and the extra ones, as a list. kvorum refuses a repeated option, so an extra one replaces the chart's. */}}
{{- define "kvorum.flags" -}}
{{- $extra := .extra | default list -}}
{{- $replaced := list -}}
{{- range $extra }}{{ $replaced = append $replaced (toString . | splitList "=" | first) }}{{ end -}}
{{- $flags := list -}}
{{- range .own }}{{ if not (has (splitList "=" . | first) $replaced) }}{{ $flags = append $flags . }}{{ end }}{{ end -}}
{{- concat $flags $extra | toYaml -}}
{{- end -}}
