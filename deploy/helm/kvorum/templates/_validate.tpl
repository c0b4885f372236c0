{{/* The checks that values.schema.json cannot express, or cannot explain. */}}

{{- define "kvorum.validate" -}}
{{- if not (has (int .Values.replicas) (list 3 5 7)) -}}
{{- fail (printf "replicas must be 3, 5 or 7, not %v: an even number tolerates no more failures, and a single pod would create a new cluster after losing its volume" .Values.replicas) -}}
{{- end -}}

{{- $name := include "kvorum.name" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
{{- fail (printf "the name %q must be at most 52 lower-case letters, digits or hyphens, and start with a letter: choose another release name, or set fullnameOverride" $name) -}}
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
