# docs/guide/operate/kubernetes.md explains how to use these values.

# Required. The image of your application, or that of Troupe's Dockerfile for separate nodes.
image: ""
# Required. A Secret whose key `secret` has the secret of the cluster.
secretName: ""

# automatic: three pods keep all data, and the others are stand-bys or spares. manual: each pod keeps a share of the data.
roles: automatic
# From 3 to 64. With autoscaling, this is the least number.
replicas: 3
# How long a pod may be away before others take over its data. A restart waits for its image, volume and name.
# One number with a unit, from 10s to 30d.
takeOverAfter: 2m
autoscaling:
  enabled: false
  maxReplicas: 7
  # The target, in percent of `resources.requests.cpu`.
  cpuPercent: 70

# The HTTP server of your application. Leave the port at 0 for separate nodes, and for workers without a server.
application:
  port: 0
  # A route that answers 200 only while `troupe.health()` says `isReady`.
  readyPath: /ready

# machines: each pod needs a machine of its own. zones: pods go evenly to at least three zones. none: for trials.
spread: machines
# The label of a pod that names its zone. Kubernetes 1.35 and newer need none here.
zoneLabel: ""

# The volume of each pod. Kubernetes refuses to change these values after the installation.
storage:
  size: 10Gi
  className: ""

# The secret encrypts the connections of nodes and clients. To use certificates too, set `issuer` or `secretName`.
tls:
  # An issuer of cert-manager.
  issuer: ""
  issuerKind: Issuer
  # A Secret with the keys `tls.crt`, `tls.key` and `ca.crt`.
  secretName: ""
  # A ConfigMap with all trusted authorities, such as a bundle of trust-manager. Pods then ignore `ca.crt` of the Secret.
  trustBundle: ""
  trustBundleKey: ca.crt

# To make backups, set `s3` or `claimName`.
backup:
  # s3://BUCKET/PREFIX. The login comes from `envFrom` or `serviceAccountName`.
  s3: ""
  endpoint: ""
  region: ""
  # virtual or path. Default: path with an endpoint, otherwise virtual.
  addressing: ""
  # The prefix of the variables with a login for backups alone, such as BACKUP.
  credentials: ""
  # A PersistentVolumeClaim with the access mode ReadWriteMany.
  claimName: ""
  every: 1h
  # How long backups are kept, such as 7d, and how many at most. Without either, the latest 24 stay.
  retention: ""
  maxBackups: 0
  # automatic: a new cluster restores the newest backup before it serves. copy: it also writes none, as for staging.
  restore: manual
  # A Secret whose key `age.key` has a file of `age-keygen`, which encrypts the backups.
  keySecretName: ""

# These values go to the container as they are.
command: []
args: []
env: []
envFrom: []
volumeMounts: []
lifecycle: {}
resources:
  requests: { cpu: 500m, memory: 1Gi }
  # A node reads this limit, and moves data to its disk before it reaches it.
  limits: { memory: 1Gi }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

# These values go to the pod as they are.
podAnnotations: {}
podLabels: {}
initContainers: []
priorityClassName: ""
serviceAccountName: default
imagePullSecrets: []
nodeSelector: {}
tolerations: []
# The chart adds the rule of `spread` to these two.
affinity: {}
topologySpreadConstraints: []
volumes: []
# A node gets this time to stop, less 10 s and a `preStop` sleep. Its variable POD_STOP_TIMEOUT has the result.
terminationGracePeriodSeconds: 60
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  # A new volume belongs to root. This lets the user write to it.
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
