{{- if (.Values.jwt).issuers }}
{{- range .Values.jwt.issuers }}
  {{- range .rules }}
    {{- if not (ternary (regexMatch "^[^{]*[._-][^{]*[{]" .account) (not (empty .match)) (contains "{" .account)) }}
      {{- fail (printf "The JWT rule for %s needs a match, or a template with a prefix such as k8s." .account) }}
    {{- end }}
  {{- end }}
{{- end }}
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
