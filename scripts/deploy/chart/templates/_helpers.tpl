{{/* The name of the StatefulSet and the Service. It is part of the members' names and addresses. */}}
{{- define "quorate.name" -}}
{{- ternary .Release.Name (printf "%s-quorate" .Release.Name) (contains "quorate" .Release.Name) -}}
{{- end }}

{{/* The DNS suffix under which any namespace can resolve the pods. */}}
{{- define "quorate.domain" -}}
{{ include "quorate.name" . }}-nodes.$(POD_NAMESPACE).svc
{{- end }}

{{- define "quorate.scheme" -}}
{{ if .Values.tls.existingSecret }}https{{ else }}http{{ end }}
{{- end }}

{{/* The peer addresses are part of the cluster's identity, so their form must never change. */}}
{{- define "quorate.initialCluster" -}}
{{- $name := include "quorate.name" . -}}
{{- range $n := until (int .Values.initialMembers) -}}
{{ if $n }},{{ end }}{{ $name }}-{{ $n }}={{ $name }}-{{ $n }}.{{ $name }}-nodes:7701
{{- end -}}
{{- end }}

{{- define "quorate.adminSecretName" -}}
{{ .Values.accounts.existingSecret | default (printf "%s-admin" (include "quorate.name" .)) }}
{{- end }}

{{/* Empty for the namespace's default account. With --reuse-values, values that an earlier chart lacked are absent. */}}
{{- define "quorate.serviceAccountName" -}}
{{- with .Values.serviceAccount -}}
{{ if .name }}{{ .name }}{{ else if .create }}{{ include "quorate.name" $ }}{{ end }}
{{- end -}}
{{- end }}

{{/* Takes the context, the name of a Secret and a key. The result is empty if the cluster has no such value. */}}
{{- define "quorate.readSecret" -}}
{{ lookup "v1" "Secret" (first .).Release.Namespace (index . 1) | dig "data" (last .) "" | b64dec }}
{{- end }}

{{/* The peer secret that the values select. It is empty if it does not exist yet. */}}
{{- define "quorate.peerSecret" -}}
{{- if .Values.peerSecret.existingSecret -}}
{{ include "quorate.readSecret" (list . .Values.peerSecret.existingSecret "peer-secret") }}
{{- else -}}
{{ .Values.peerSecret.value | default (include "quorate.readSecret" (list . (include "quorate.name" .) "peer-secret")) }}
{{- end -}}
{{- end }}

{{/* The image and its restrictions, for a container that has the TLS volume. */}}
{{- define "quorate.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "quorate.pod" -}}
# Otherwise Kubernetes would set variables such as QUORATE_PORT, which look like settings.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The affinity in the values, plus a preference for machines that run no other pod of this release. */}}
{{- define "quorate.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- if has "kubernetes.io/hostname" (.Values.spread.topologyKeys | default list) -}}
  {{- $selector := dict "matchLabels" (dict "app" (include "quorate.name" .)) -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector -}}
  {{- $key := "preferredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $rules := $affinity.podAntiAffinity | default dict -}}
  {{- $preferred := append (get $rules $key | default list) (dict "weight" 100 "podAffinityTerm" $term) -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $rules $key $preferred) -}}
{{- end -}}
{{- toYaml $affinity -}}
{{- end }}

{{/* The variables with which the CLI reaches the nodes over HTTPS. */}}
{{- define "quorate.cliTls" -}}
- name: QUORATE_CA_FILE
  value: /tls/ca.crt
{{- if .Values.tls.clientCertificates }}
- name: QUORATE_CERT_FILE
  value: /tls/tls.crt
- name: QUORATE_KEY_FILE
  value: /tls/tls.key
{{- end }}
{{- end }}

{{/* Fails for values that would break or endanger a cluster. */}}
{{- define "quorate.validate" -}}
{{- $name := include "quorate.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $initial := int .Values.initialMembers -}}
{{- if gt (len $name) 45 -}}
  {{- fail (printf "The name %s is too long for the resources derived from it. Use at most 45 characters." $name) -}}
{{- end -}}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) -}}
  {{- fail (printf "%s is not a valid name for a Service. Start the release name with a letter, and use no dots." $name) -}}
{{- end -}}
{{- if and .Values.accounts.existingSecret (not .Values.accounts.enabled) -}}
  {{- fail "accounts.existingSecret needs accounts.enabled." -}}
{{- end -}}
{{- if lt $replicas $initial -}}
  {{- fail "replicas must be at least initialMembers. For a single development node, set both to 1." -}}
{{- end -}}
{{- if and (eq $initial 1) (gt $replicas 1) -}}
  {{- fail "A release with one initial member cannot grow, because that member could bootstrap a second cluster after losing its volume. Restore a backup into a new release." -}}
{{- end -}}
{{- if and .Values.backup.bucket .Values.backup.existingClaim -}}
  {{- fail "Set only one of backup.bucket and backup.existingClaim." -}}
{{- end -}}
{{- if and .Values.tls.clientCertificates (not .Values.tls.existingSecret) -}}
  {{- fail "tls.clientCertificates needs tls.existingSecret." -}}
{{- end -}}
{{- $requiresCertificates := and .Values.tls.clientCertificates (eq .Values.tls.mode "require") -}}
{{- if not (or .Values.accounts.enabled .Values.openAccess $requiresCertificates) -}}
  {{- fail "Choose who may use this cluster. With --set accounts.enabled=true, every client needs a token, even in a running cluster. With --set openAccess=true, anyone who can reach the pods has full access. To keep a running cluster without accounts as it is, choose openAccess." -}}
{{- end -}}
{{- if gt (int .Values.spread.minZones) 1 -}}
  {{- if not (and (eq .Values.spread.whenUnsatisfiable "DoNotSchedule") (has "topology.kubernetes.io/zone" .Values.spread.topologyKeys)) -}}
    {{- fail "spread.minZones needs spread.whenUnsatisfiable=DoNotSchedule, and topology.kubernetes.io/zone in spread.topologyKeys." -}}
  {{- end -}}
{{- end -}}
{{- if and .Values.prometheus.podMonitor .Values.accounts.enabled (not .Values.prometheus.tokenSecret) -}}
  {{- fail "With accounts, prometheus.podMonitor needs prometheus.tokenSecret." -}}
{{- end -}}
{{- range list "name" "data-dir" "initial-cluster" "join" "advertise" "peer-advertise" "when-lost" "shutdown-delay" "peer-secret" "peer-secret-file" "admin-token-file" "open-access" "tls" "tls-cert" "tls-key" "tls-client-ca" "backup-to" "backup-key-file" -}}
  {{- if hasKey ($.Values.settings | default dict) . -}}
    {{- fail (printf "settings.%s is managed by the chart. Remove it." .) -}}
  {{- end -}}
{{- end -}}
{{- range $setting, $port := dict "listen" 7700 "peer-listen" 7701 -}}
  {{- $address := get ($.Values.settings | default dict) $setting | toString -}}
  {{- if and $address (not (hasSuffix (printf ":%d" $port) $address)) -}}
    {{- fail (printf "settings.%s must use port %d, on which the Services and probes rely." $setting $port) -}}
  {{- end -}}
{{- end -}}
{{- if hasKey (.Values.podLabels | default dict) "app" -}}
  {{- fail "podLabels.app is managed by the chart, which selects the pods by it. Remove it." -}}
{{- end -}}
{{- if and (.Values.serviceAccount).annotations (not (.Values.serviceAccount).create) -}}
  {{- fail "serviceAccount.annotations needs serviceAccount.create." -}}
{{- end -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $running := int (dig "spec" "replicas" 0 $live) -}}
{{- if and .Release.IsInstall (gt $running $replicas) -}}
  {{- fail (printf "The StatefulSet %s has %d replicas. To take it over, set replicas to that number." $name $running) -}}
{{- end -}}
{{- $surplus := printf "data-%s-%d" $name $replicas -}}
{{- if and .Release.IsInstall (lookup "v1" "PersistentVolumeClaim" .Release.Namespace $surplus) -}}
  {{- fail (printf "The volume %s shows that this cluster had more replicas. Set replicas to their number, or delete the volume if its member was removed." $surplus) -}}
{{- end -}}
{{- range dig "spec" "template" "spec" "containers" list $live -}}
  {{- range .env -}}
    {{- if and (eq .name "QUORATE_INITIAL_CLUSTER") (ne (toString .value) (include "quorate.initialCluster" $)) -}}
      {{- fail (printf "initialMembers cannot change: the cluster was bootstrapped with %s. Change replicas instead." .value) -}}
    {{- end -}}
    {{- if and (eq .name "QUORATE_PEER_SECRET") (not (hasKey ($.Values.settings | default dict) "other-peer-secret-file")) -}}
      {{- $current := .value -}}
      {{- with dig "valueFrom" "secretKeyRef" dict . -}}
        {{- $current = include "quorate.readSecret" (list $ .name .key) -}}
      {{- end -}}
      {{- $next := include "quorate.peerSecret" $ -}}
      {{- if or (not $next) (and $current (ne (trim $current) (trim $next))) -}}
        {{- fail (printf "The peer secret is missing or would change, so restarted pods would reject their peers. Set peerSecret to the one in use, which this command prints: kubectl exec %s-0 -- printenv QUORATE_PEER_SECRET" $name) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
