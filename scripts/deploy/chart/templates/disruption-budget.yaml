apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "quorate.name" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app: {{ include "quorate.name" . }}
