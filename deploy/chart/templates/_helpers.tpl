{{- define "troupe.labels" -}}
{ app.kubernetes.io/name: troupe, app.kubernetes.io/instance: {{ quote .Release.Name }} }
{{- end }}

{{/* The name of all pods. One pod has the name POD.THIS. */}}
{{- define "troupe.peers" -}}
{{ .Release.Name }}-peers.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The name of the pods that are ready. */}}
{{- define "troupe.service" -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The Secret with the certificate. Empty without TLS. */}}
{{- define "troupe.tlsSecret" -}}
{{ if .Values.tls.issuer }}{{ .Release.Name }}-peers-tls{{ else }}{{ .Values.tls.secretName }}{{ end }}
{{- end }}

{{/* The option `backup`. */}}
{{- define "troupe.backup" -}}
{{ .s3 | default "/backups" }}?every={{ .every }}{{ with .retention }}&retention={{ . }}{{ end }}{{ with .maxBackups }}&maxBackups={{ . }}{{ end }}&restore={{ .restore }}
{{- with .endpoint }}&endpoint={{ urlquery . }}{{ end }}
{{- with .region }}&region={{ urlquery . }}{{ end }}
{{- with .addressing }}&addressing={{ . }}{{ end }}
{{- with .credentials }}&credentials={{ urlquery . }}{{ end }}
{{- if .keySecretName }}&key=/run/troupe/backup/age.key{{ end }}
{{- end }}

{{/*
The option `join`. It names the first three pods, so later pods only join a cluster, and never found one. It also names
all pods, so a new pod finds the cluster wherever it runs.
*/}}
{{- define "troupe.join" -}}
{{ range until 3 }}{{ $.Release.Name }}-{{ . }}.{{ include "troupe.peers" $ }}:7400,{{ end }}{{ include "troupe.peers" . }}:7400
{{- end }}

{{/* The seconds of the grace period that pass before the container gets its signal. */}}
{{- define "troupe.preStopSeconds" -}}
{{ int (((.Values.lifecycle).preStop).sleep).seconds }}
{{- end }}

{{/* The value `affinity`, with the rule of `spread: machines`. */}}
{{- define "troupe.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) }}
{{- if eq .Values.spread "machines" }}
  {{- $rule := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "troupe.labels" . | fromYaml)) }}
  {{- $anti := $affinity.podAntiAffinity | default dict }}
  {{- $rules := append ($anti.requiredDuringSchedulingIgnoredDuringExecution | default list) $rule }}
  {{- $_ := set $affinity "podAntiAffinity" (set $anti "requiredDuringSchedulingIgnoredDuringExecution" $rules) }}
{{- end }}
{{- with $affinity }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The variables that make a pod a node. */}}
{{- define "troupe.env" -}}
- { name: TROUPE_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
- { name: TROUPE_ADVERTISE, value: "$(TROUPE_NODE).{{ include "troupe.peers" . }}:7400" }
- { name: TROUPE_JOIN, value: "{{ include "troupe.join" . }}" }
- { name: TROUPE_FOUNDERS, value: "3" }
- { name: TROUPE_ROLES, value: {{ .Values.roles }} }
- { name: TROUPE_TAKE_OVER_AFTER, value: "{{ .Values.takeOverAfter }}" }
- { name: TROUPE_LISTEN, value: "0.0.0.0:7400" }
- { name: TROUPE_HTTP, value: "0.0.0.0:7480" }
- { name: TROUPE_DATA_DIR, value: /data }
- { name: TROUPE_SECRET_FILE, value: /run/troupe/cluster/secret }
# This name does not begin with TROUPE_, because it is no option of Troupe.
- { name: POD_STOP_TIMEOUT, value: "{{ sub .Values.terminationGracePeriodSeconds (add 10 (include "troupe.preStopSeconds" .)) }}s" }
{{- if eq .Values.roles "manual" }}
# A pod never starts without its volume, so an empty directory is a new disk.
- { name: TROUPE_REJOIN, value: automatic }
{{- end }}
{{- if eq .Values.spread "zones" }}
- name: TROUPE_ZONE
  valueFrom:
    fieldRef: { fieldPath: "metadata.labels['{{ .Values.zoneLabel | default "topology.kubernetes.io/zone" }}']" }
{{- end }}
{{- if include "troupe.tlsSecret" . }}
- { name: TROUPE_TLS_CERTIFICATE, value: /run/troupe/tls/tls.crt }
- { name: TROUPE_TLS_KEY, value: /run/troupe/tls/tls.key }
- { name: TROUPE_TLS_AUTHORITY, value: /run/troupe/{{ if .Values.tls.trustBundle }}trust{{ else }}tls{{ end }}/ca.crt }
{{- end }}
{{- if or .Values.backup.s3 .Values.backup.claimName }}
- { name: TROUPE_BACKUP, value: {{ include "troupe.backup" .Values.backup | quote }} }
{{- end }}
{{- end }}
