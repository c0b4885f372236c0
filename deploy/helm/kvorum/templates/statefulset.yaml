{{- include "kvorum.validate" . -}}
{{- $name := include "kvorum.name" . -}}
{{- $anyHost := ternary "[::]" "0.0.0.0" (eq .Values.ipv6 true) -}}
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
      automountServiceAccountToken: false
      # A service named kvorum would otherwise add KVORUM_* variables.
      enableServiceLinks: false
      terminationGracePeriodSeconds: 30
      {{- with .Values.podSecurityContext }}
      securityContext: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- range $field := list "imagePullSecrets" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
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
      containers:
        - name: kvorum
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [kvorum]
          args:
            - start
            - --cluster=/etc/kvorum/config/cluster.json
            - --node=$(KVORUM_NODE)
            - --data-dir=$(KVORUM_DATA_DIR)
            - --listen={{ $anyHost }}:{{ int .Values.ports.api }}
            - --health={{ $anyHost }}:{{ int .Values.ports.health }}
            - --join-token-file=/etc/kvorum/join/$(KVORUM_NODE)
            - --log-level={{ .Values.logLevel }}
            {{- if .Values.insecure }}
            - --insecure
            {{- end }}
            {{- with .Values.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          env:
            - name: KVORUM_NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # A subdirectory, because the root of a volume belongs to root and may hold lost+found.
            - name: KVORUM_DATA_DIR
              value: /var/lib/kvorum/data
            # The variables below serve commands under kubectl exec. A join also uses the certificate.
            - name: KVORUM_ENDPOINTS
              value: $(KVORUM_NODE).{{ include "kvorum.domain" . }}:{{ int .Values.ports.api }}
            {{- if .Values.tls.enabled }}
            - name: KVORUM_CA
              value: /etc/kvorum/client/ca.crt
            - name: KVORUM_CERT
              value: /etc/kvorum/client/tls.crt
            - name: KVORUM_CERT_KEY
              value: /etc/kvorum/client/tls.key
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - name: api
              containerPort: {{ int .Values.ports.api }}
            - name: health
              containerPort: {{ int .Values.ports.health }}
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
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with .Values.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities:
              drop: [ALL]
          # No mount uses subPath, which would hide renewed certificates and new tokens from the pod.
          volumeMounts:
            - { name: data, mountPath: /var/lib/kvorum }
            - { name: config, mountPath: /etc/kvorum/config, readOnly: true }
            - { name: join, mountPath: /etc/kvorum/join, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/kvorum/tls, readOnly: true }
            - { name: client, mountPath: /etc/kvorum/client, readOnly: true }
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
                    {{- range $key := list "ca.crt" "tls.crt" "tls.key" }}
                    - { key: {{ $key }}, path: {{ $pod }}/{{ $key }} }
                    {{- end }}
              {{- end }}
        - name: client
          secret:
            secretName: {{ $name }}-client-tls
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
