apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "troupe.labels" . }}
spec:
  # Any two pods may be the majority of a shard, however many there are.
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "troupe.labels" . }}
