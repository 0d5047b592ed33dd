{{- $name := include "quorate.name" . }}
{{- if not .Values.peerSecret.existingSecret }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    # The volumes outlive an uninstallation, so the secrets that belong to them must too.
    helm.sh/resource-policy: keep
# A change would go unnoticed until pods restart and reject their peers.
immutable: true
stringData:
  peer-secret: {{ include "quorate.peerSecret" . | default (randAlphaNum 64) | quote }}
{{- end }}
{{- if and .Values.accounts.enabled (not .Values.accounts.existingSecret) }}
{{- $admin := include "quorate.adminSecretName" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $admin }}
  annotations:
    helm.sh/resource-policy: keep
# The cluster stores the first token, and would not accept a regenerated one.
immutable: true
stringData:
  admin-token: {{ include "quorate.readSecret" (list . $admin "admin-token") | default (randAlphaNum 64) | quote }}
{{- end }}
