{{- include "kvorum.validate" . -}}
{{- $name := include "kvorum.name" . -}}
{{- $anyHost := ternary "[::]" "0.0.0.0" (eq .Values.ipv6 true) -}}
{{- $flags := list "--cluster=/etc/kvorum/config/cluster.json" "--node=$(KVORUM_NODE)" "--data-dir=$(KVORUM_DATA_DIR)" -}}
{{- $flags = append $flags (printf "--listen=%s:%d" $anyHost (int .Values.ports.api)) -}}
{{- $flags = append $flags (printf "--health=%s:%d" $anyHost (int .Values.ports.health)) -}}
{{- $flags = concat $flags (list "--join-token-file=/etc/kvorum/join/$(KVORUM_NODE)" (printf "--log-level=%s" .Values.logLevel)) -}}
{{- if include "kvorum.accessSecret" . }}{{ $flags = append $flags "--initial-access=/etc/kvorum/access/access.yaml" }}{{ end -}}
{{- if .Values.insecure }}{{ $flags = append $flags "--insecure" }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name | quote }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kvorum.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ int .Values.replicas }}
  # The cluster bootstraps only when all members are running. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # Without this field, a pod that is deleted during a rollout returns with the old template.
    rollingUpdate:
      partition: 0
  # Gives clients time to reconnect to a restarted pod before the next one stops.
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "kvorum.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "kvorum.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        # Settings take effect at startup, so a change must restart the pods.
        checksum/cluster-file: {{ include "kvorum.clusterFile" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "kvorum.podSettings" . | nindent 6 }}
      terminationGracePeriodSeconds: 30
      {{- $zoneSpread := .Values.zoneSpread | default "preferred" }}
      {{- if .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
      {{- else if ne $zoneSpread "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $zoneSpread "required") }}
          labelSelector:
            matchLabels: {{- include "kvorum.selector" . | nindent 14 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else if eq .Values.antiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "kvorum.selector" . | nindent 18 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "kvorum.selector" . | nindent 20 }}
        {{- end }}
      {{- if include "kvorum.restoreRecord" . }}
      initContainers: {{- include "kvorum.restoreContainer" . | nindent 8 }}
      {{- end }}
      containers:
        - name: kvorum
          {{- include "kvorum.containerSettings" . | nindent 10 }}
          args:
            - start
            {{- include "kvorum.flags" (dict "own" $flags "extra" .Values.extraArgs) | nindent 12 }}
          env:
            {{- include "kvorum.nodeEnv" . | nindent 12 }}
            # The variables below serve commands under kubectl exec. A join also uses the certificate.
            - name: KVORUM_ENDPOINTS
              value: $(KVORUM_NODE).{{ include "kvorum.domain" . }}:{{ int .Values.ports.api }}
            {{- if .Values.tls.enabled }}
            {{- include "kvorum.clientEnv" . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - name: api
              containerPort: {{ int .Values.ports.api }}
            - name: health
              containerPort: {{ int .Values.ports.health }}
          # The Service sends new connections to a terminating pod until every kube-proxy has dropped it.
          # The built-in sleep action would need Kubernetes 1.30.
          lifecycle:
            preStop:
              exec:
                command: [sleep, '5']
          startupProbe:
            httpGet: { path: /livez, port: health }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # Liveness does not depend on the quorum: restarting the surviving pods would not restore it.
          livenessProbe:
            httpGet: { path: /livez, port: health }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: health }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          # No mount uses subPath, which would hide renewed certificates and new tokens from the pod.
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: config, mountPath: /etc/kvorum/config, readOnly: true }
            - { name: join, mountPath: /etc/kvorum/join, readOnly: true }
            {{- if include "kvorum.accessSecret" . }}
            - { name: initial-access, mountPath: /etc/kvorum/access, readOnly: true }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            {{- include "kvorum.clientMounts" . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap:
            name: {{ $name | quote }}
        - name: join
          secret:
            secretName: {{ $name }}-join
            defaultMode: 288 # 0440
        {{- if .Values.tls.enabled }}
        # All pods share one template, so each mounts every member's secret and reads its own.
        - name: tls
          projected:
            defaultMode: 288
            sources:
              {{- range $pod := splitList " " (include "kvorum.pods" .) }}
              - secret:
                  name: {{ $pod }}-tls
                  items:
                    {{- range $key := list (empty (include "kvorum.caBundleFile" $) | ternary "ca.crt" "") "tls.crt" "tls.key" | compact }}
                    - { key: {{ $key }}, path: {{ $pod }}/{{ $key }} }
                    {{- end }}
              {{- end }}
        {{- include "kvorum.clientVolumes" . | nindent 8 }}
        {{- end }}
        {{- if and (include "kvorum.restoreRecord" .) .Values.restore.identitySecret }}
        # Optional, so that the private key can be deleted after the restore.
        - name: restore-identity
          secret:
            secretName: {{ .Values.restore.identitySecret | quote }}
            optional: true
            defaultMode: 288
        {{- end }}
        {{- with include "kvorum.accessSecret" . }}
        # Optional, so that members restart without it. An empty pod does not start without the file.
        - name: initial-access
          secret:
            secretName: {{ . | quote }}
            optional: true
            defaultMode: 288
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
    {{- with .Values.extraVolumeClaimTemplates }}{{ toYaml . | nindent 4 }}{{ end }}
