# Nodes find each other here, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{ include "troupe.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  # The nodes listen on 0.0.0.0.
  ipFamilies: [IPv4]
  selector: {{ include "troupe.labels" . }}
  ports:
    - { name: node, port: 7400 }
---
# Clients, browsers and an Ingress reach the pods that are ready here.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "troupe.labels" . }}
spec:
  ipFamilies: [IPv4]
  selector: {{ include "troupe.labels" . }}
  ports:
    - { name: node, port: 7400 }
    - { name: console, port: 7480 }
    {{- with .Values.application.port }}
    - { name: http, port: {{ . }} }
    {{- end }}
