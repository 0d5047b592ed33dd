{{- $name := include "quorate.name" . }}
{{- $hasPeerSecret := not .Values.peerSecret.existingSecret }}
{{- $hasToken := and .Values.accounts.enabled (not .Values.accounts.existingSecret) }}
{{- if or $hasPeerSecret $hasToken }}
{{- $kept := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $name) }}
{{- $current := get $kept "peer-secret" | b64dec }}
{{- if and $hasPeerSecret $current .Values.peerSecret.value (ne $current .Values.peerSecret.value) }}
  {{- fail (printf "peerSecret.value differs from the Secret %s. A pod that restarted with it would reject its peers. Change the Secret first, and delete all pods together." $name) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    # The volumes outlive an uninstallation, so the secrets that belong to them must too.
    helm.sh/resource-policy: keep
stringData:
  {{- if $hasPeerSecret }}
  peer-secret: {{ .Values.peerSecret.value | default $current | default (randAlphaNum 64) | quote }}
  {{- end }}
  {{- if $hasToken }}
  admin-token: {{ get $kept "admin-token" | b64dec | default (randAlphaNum 64) | quote }}
  {{- end }}
{{- end }}
