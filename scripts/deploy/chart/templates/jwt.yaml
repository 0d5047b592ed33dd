{{- if (.Values.jwt).issuers }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}-jwt
data:
  issuers.json: {{ toJson .Values.jwt.issuers | quote }}
  {{- range $file, $content := .Values.jwt.files }}
  {{ $file | quote }}: {{ $content | quote }}
  {{- end }}
{{- end }}
