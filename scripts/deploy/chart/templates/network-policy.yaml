{{- if .Values.networkPolicy.enabled }}
{{- $name := include "quorate.name" . -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels:
      app: {{ $name }}
  policyTypes: [Ingress]
  ingress:
    # Each store has its own peer port, so the nodes may use all ports.
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}
    - from:
        - podSelector:
            matchLabels:
              app: {{ $name }}-shrink-check
        {{- with .Values.networkPolicy.clients }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      ports:
        - port: 7700
        {{- range .Values.storePorts }}
        - port: {{ . }}
        {{- end }}
{{- end }}
