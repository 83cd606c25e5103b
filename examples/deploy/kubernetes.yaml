# Three nodes of Troupe on Kubernetes. Build the Dockerfile of a checkout, push the image to your registry, and enter its
# name at `image` below. Then:
#   kubectl create secret generic troupe --from-literal=secret="$(openssl rand -hex 32)"
#   kubectl apply --filename kubernetes.yaml
#   kubectl exec troupe-0 -- troupe status --connect 127.0.0.1:7400
# For the console at http://127.0.0.1:7480:
#   kubectl exec troupe-0 -- troupe token
#   kubectl port-forward troupe-0 7480
# An application connects with TROUPE_CONNECT=troupe.NAMESPACE.svc:7400, and the same TROUPE_SECRET.
# To add nodes, raise `replicas`: each needs a machine. To remove one, run this before you lower it:
#   kubectl exec troupe-0 -- troupe leave troupe-3 --connect 127.0.0.1:7400
# Before a pod with that name joins again, delete its old volume, and free the name:
#   kubectl delete pvc data-troupe-3
#   kubectl exec troupe-0 -- troupe replace troupe-3 --connect 127.0.0.1:7400
apiVersion: v1
kind: Service
metadata:
  name: troupe
spec:
  clusterIP: None
  # The pods must also reach a node that is not ready, because it still reads its log.
  publishNotReadyAddresses: true
  selector: { app: troupe }
  ports:
    - { name: node, port: 7400 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: troupe
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: troupe }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: troupe
spec:
  serviceName: troupe
  replicas: 3
  # The cluster starts only when its three founders run.
  podManagementPolicy: Parallel
  # A node is ready when it has read its own log. This gives it time to catch up before an update stops the next one.
  minReadySeconds: 30
  selector:
    matchLabels: { app: troupe }
  template:
    metadata:
      labels: { app: troupe }
    spec:
      terminationGracePeriodSeconds: 60
      affinity:
        # Two nodes on one machine would fail together, and take the majority with them. So this needs three machines.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: { app: troupe }
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        # A new volume belongs to root. This lets the image's user write to it.
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
      containers:
        - name: troupe
          image: troupe:local
          resources:
            # A node reads its memory limit, and moves data to its disk before it reaches it.
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          env:
            - { name: TROUPE_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_NAMESPACE, valueFrom: { fieldRef: { fieldPath: metadata.namespace } } }
            - { name: TROUPE_ADVERTISE, value: $(TROUPE_NODE).troupe.$(POD_NAMESPACE).svc:7400 }
            - { name: TROUPE_LISTEN, value: "0.0.0.0:7400" }
            - { name: TROUPE_JOIN, value: "troupe:7400" }
            - { name: TROUPE_FOUNDERS, value: "3" }
            - { name: TROUPE_DATA_DIR, value: /data }
            - { name: TROUPE_HTTP, value: "0.0.0.0:7480" }
            - { name: TROUPE_SECRET, valueFrom: { secretKeyRef: { name: troupe, key: secret } } }
          ports:
            - { name: node, containerPort: 7400 }
            - { name: http, containerPort: 7480 }
          livenessProbe:
            httpGet: { path: /live, port: http }
          readinessProbe:
            httpGet: { path: /ready, port: http }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
