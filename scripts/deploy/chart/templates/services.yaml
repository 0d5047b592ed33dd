{{- $name := include "quorate.name" . -}}
# For clients.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    app: {{ $name }}
  ports:
    - name: http
      port: 7700
    {{- range .Values.storePorts }}
    - name: store-{{ div (sub . 7700) 100 }}
      port: {{ . }}
    {{- end }}
---
# Gives each pod a DNS name. The nodes must resolve each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: {{ $name }}
  ports:
    - name: peers
      port: 7701
