{{- $name := include "quorate.name" . }}
{{- $hasPeerSecret := not .Values.peerSecret.existingSecret }}
{{- $hasToken := and .Values.accounts.enabled (not .Values.accounts.existingSecret) }}
{{- if or $hasPeerSecret $hasToken }}
{{- $kept := dig "data" dict (lookup "v1" "Secret" .Release.Namespace $name) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    # The volumes outlive an uninstallation, so the secrets that belong to them must too.
    helm.sh/resource-policy: keep
stringData:
  {{- if $hasPeerSecret }}
  peer-secret: {{ .Values.peerSecret.value | default (get $kept "peer-secret" | b64dec) | default (randAlphaNum 64) | quote }}
  {{- end }}
  {{- if $hasToken }}
  admin-token: {{ get $kept "admin-token" | b64dec | default (randAlphaNum 64) | quote }}
  {{- end }}
{{- end }}
