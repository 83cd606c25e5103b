{{- $labels := include "troupe.labels" . }}
{{- $tlsSecret := include "troupe.tlsSecret" . }}
{{- /*
Under an autoscaler, the set has no field `replicas`. But if an upgrade removed that field, Kubernetes would stop all
pods but one. So a set that began without an autoscaler keeps the field, with its present value.
*/}}
{{- $replicas := .Values.replicas }}
{{- if .Values.autoscaling.enabled }}
  {{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
  {{- $replicas = and (dig "metadata" "annotations" "troupe/has-replicas" "" $installed) $installed.spec.replicas }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{ $labels }}
  {{- if $replicas }}
  annotations: { troupe/has-replicas: "true" }
  {{- end }}
spec:
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  serviceName: {{ .Release.Name }}-peers
  # No pod is ready without a majority, so pods must not wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ merge (fromYaml $labels) (.Values.podLabels | default dict) | toJson }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- pick .Values "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" | toYaml | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      enableServiceLinks: false
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with include "troupe.affinity" . }}
      affinity: {{- nindent 8 . }}
      {{- end }}
      {{- if or .Values.topologySpreadConstraints (eq .Values.spread "zones") }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
      {{- if eq .Values.spread "zones" }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{ $labels }}
      {{- end }}
      {{- with .Values.initContainers }}
      initContainers: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: main
          {{- pick .Values "image" "command" "args" "envFrom" "resources" "securityContext" | toYaml | nindent 10 }}
          {{- with .Values.lifecycle }}
          lifecycle: {{- toYaml . | nindent 12 }}
          {{- end }}
          env:
            {{- include "troupe.env" . | nindent 12 }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - { name: node, containerPort: 7400 }
            - { name: console, containerPort: 7480 }
            {{- with .Values.application.port }}
            - { name: http, containerPort: {{ . }} }
            {{- end }}
          # /live answers once the program has called `open`, also while the node waits for others or restores a backup.
          startupProbe:
            httpGet: { path: /live, port: console }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /live, port: console }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            {{- if .Values.application.port }}
            httpGet: { path: {{ quote .Values.application.readyPath }}, port: http }
            {{- else }}
            httpGet: { path: /ready, port: console }
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 5
            # A pod must stay well for 10 s before an update or an eviction stops the next one. `minReadySeconds` cannot
            # ensure this: evictions ignore it, and so do the updates of older Kubernetes with `Parallel`.
            successThreshold: 6
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tmp, mountPath: /tmp }
            - { name: cluster, mountPath: /run/troupe/cluster, readOnly: true }
            {{- if $tlsSecret }}
            - { name: tls, mountPath: /run/troupe/tls, readOnly: true }
            {{- end }}
            {{- if .Values.tls.trustBundle }}
            - { name: trust-bundle, mountPath: /run/troupe/trust, readOnly: true }
            {{- end }}
            {{- if .Values.backup.keySecretName }}
            - { name: backup-key, mountPath: /run/troupe/backup, readOnly: true }
            {{- end }}
            {{- if .Values.backup.claimName }}
            - { name: backups, mountPath: /backups }
            {{- end }}
            {{- with .Values.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: cluster, secret: { secretName: {{ quote .Values.secretName }} } }
        {{- with $tlsSecret }}
        - { name: tls, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- with .Values.tls.trustBundle }}
        - name: trust-bundle
          configMap:
            name: {{ quote . }}
            items: [{ key: {{ $.Values.tls.trustBundleKey | default "ca.crt" | quote }}, path: ca.crt }]
        {{- end }}
        {{- with .Values.backup.keySecretName }}
        - { name: backup-key, secret: { secretName: {{ quote . }} } }
        {{- end }}
        {{- with .Values.backup.claimName }}
        - { name: backups, persistentVolumeClaim: { claimName: {{ quote . }} } }
        {{- end }}
        {{- with .Values.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
