{{/* The checks that values.schema.json cannot express, or cannot explain. */}}

{{- define "kvorum.validate" -}}
{{- if not (has (int .Values.replicas) (list 3 5 7)) -}}
{{- fail (printf "replicas must be 3, 5 or 7, not %v: an even number tolerates no more failures, and a single pod would create a new cluster after losing its volume" .Values.replicas) -}}
{{- end -}}

{{- $name := include "kvorum.name" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
{{- fail (printf "the name %q must be at most 52 lower-case letters, digits or hyphens, and start with a letter: choose another release name, or set fullnameOverride" $name) -}}
{{- end -}}

{{- $priorityCount := len (.Values.leaderPriorities | default list) -}}
{{- if gt $priorityCount (int .Values.replicas) -}}
{{- fail (printf "leaderPriorities has %d entries, but there are only %d pods: give at most one for each" $priorityCount (int .Values.replicas)) -}}
{{- end -}}

{{- $policy := .Values.networkPolicy | default dict -}}
{{- if and $policy.clients (not $policy.enabled) -}}
{{- fail "networkPolicy.clients restricts nothing with networkPolicy.enabled=false: enable the policy, or remove them" -}}
{{- end -}}

{{- if eq (int .Values.ports.api) (int .Values.ports.health) -}}
{{- fail (printf "ports.api and ports.health are both %d: give them different ports" (int .Values.ports.api)) -}}
{{- end -}}

{{- if and (not .Values.insecure) (or (not .Values.tls.enabled) (eq .Values.tls.clients "none")) -}}
{{- fail "with tls.enabled=false or tls.clients=none, anyone who can reach a pod has full access: set insecure=true to accept that" -}}
{{- end -}}
{{- if and (not .Values.tls.enabled) (or .Values.tls.issuerRef.name .Values.tls.denied) -}}
{{- fail "tls.issuerRef and tls.denied have no effect with tls.enabled=false: enable TLS, or remove them" -}}
{{- end -}}
{{- $bundle := .Values.tls.caBundle | default dict -}}
{{- if and $bundle.configMap $bundle.secret -}}
{{- fail "tls.caBundle has both a configMap and a secret: set one of them" -}}
{{- end -}}
{{- if and (not .Values.tls.enabled) (include "kvorum.caBundleFile" .) -}}
{{- fail "tls.caBundle has no effect with tls.enabled=false: enable TLS, or remove it" -}}
{{- end -}}
{{- include "kvorum.validateRestore" . -}}
{{- $cluster := include "kvorum.clusterName" . -}}
{{- $entry := printf "^(kvorum://%s/(node|user)/[A-Za-z0-9][A-Za-z0-9._-]{0,63}|([0-9a-fA-F]{2}:?){32})$" (regexQuoteMeta $cluster) -}}
{{- range .Values.tls.denied -}}
{{- if not (regexMatch $entry .) -}}
{{- fail (printf "tls.denied has the entry %q: use an identity such as kvorum://%s/user/orders, or a SHA-256 fingerprint" . $cluster) -}}
{{- end -}}
{{- end -}}

{{- range $field := list "name" "members" "tls" -}}
{{- if hasKey ($.Values.settings | default dict) $field -}}
{{- fail (printf "settings.%s is written by the chart: set clusterName, replicas or tls instead" $field) -}}
{{- end -}}
{{- end -}}

{{- range .Values.extraArgs -}}
{{- if regexMatch "^--(cluster|node|data-dir|address|listen|health|join|join-token-file|restore)(=|$)" . -}}
{{- fail (printf "extraArgs must not contain %s: the chart decides how a pod finds its data and its cluster" .) -}}
{{- end -}}
{{- end -}}
{{- range .Values.extraEnv -}}
{{- if has .name (list "KVORUM_NODE" "KVORUM_DATA_DIR" "KVORUM_ADDRESS" "KVORUM_JOIN") -}}
{{- fail (printf "extraEnv must not set %s: the chart decides how a pod finds its data and its cluster" .name) -}}
{{- end -}}
{{- end -}}

{{- range $label, $_ := .Values.podLabels -}}
{{- if hasKey (include "kvorum.labels" $ | fromYaml) $label -}}
{{- fail (printf "podLabels must not set %s, which the chart sets: use another label" $label) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "kvorum.validateRestore" -}}
{{- $restore := .Values.restore | default dict -}}
{{- if $restore.file -}}
{{- $volumes := list -}}
{{- range .Values.extraVolumes }}{{ $volumes = append $volumes .name }}{{ end -}}
{{- range .Values.extraVolumeClaimTemplates }}{{ $volumes = append $volumes .metadata.name }}{{ end -}}
{{- if not (has $restore.volume $volumes) -}}
{{- fail (printf "restore.volume must name the entry of extraVolumes or extraVolumeClaimTemplates that holds %s" $restore.file) -}}
{{- end -}}
{{- /* Pods that have data skip the restore, which would look like success. */ -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "kvorum.name" .) -}}
{{- if ne (dig "metadata" "annotations" "kvorum/restore" "" $installed) (include "kvorum.restoreRecord" .) -}}
{{- range splitList " " (include "kvorum.pods" .) -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s" .) -}}
{{- fail (printf "a restore needs empty volumes, but the claim data-%s exists: to keep its data, unset restore.file; to restore, install under another name, or uninstall the release and delete its data claims" .) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- else if or $restore.volume $restore.identitySecret $restore.extraArgs -}}
{{- fail "restore.volume, restore.identitySecret and restore.extraArgs need restore.file, or the cluster would start empty: set it, or remove them" -}}
{{- end -}}
{{- end -}}
