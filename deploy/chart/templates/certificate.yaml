{{- if .Values.tls.issuer }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ .Release.Name }}-peers
  labels: {{ include "troupe.labels" . }}
spec:
  secretName: {{ include "troupe.tlsSecret" . }}
  issuerRef: { name: {{ quote .Values.tls.issuer }}, kind: {{ .Values.tls.issuerKind }} }
  commonName: {{ .Release.Name }}
  dnsNames:
    - "*.{{ include "troupe.peers" . }}"
    - {{ include "troupe.peers" . }}
    - {{ include "troupe.service" . }}
    - {{ .Release.Name }}
  # Commands in a pod connect to this address.
  ipAddresses: [127.0.0.1]
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA }
{{- end }}
