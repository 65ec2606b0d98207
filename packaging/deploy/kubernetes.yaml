# Three nodes, each a broker and a voter with its own disk. Clients in any namespace bootstrap from broker.NAMESPACE:9092.
# Set `image` to an image built from the Dockerfile in this directory, then run: kubectl apply -f kubernetes.yaml
apiVersion: v1
kind: Service
metadata:
  name: broker
spec:
  clusterIP: None
  # A node is ready only after it has reached the quorum and its leaders, so its name must resolve before that.
  publishNotReadyAddresses: true
  selector: { app: broker }
  ports:
    - { name: kafka, port: 9092 }
    - { name: metrics, port: 9404 }
---
# Evict only one node at a time: with two of three down, no write can be acknowledged.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: broker
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: broker }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: broker
spec:
  serviceName: broker
  replicas: 3
  # Start all nodes at once, since the quorum needs a majority. Updates still replace one node at a time and wait until it is ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: broker }
  template:
    metadata:
      labels: { app: broker }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9404"
    spec:
      # Before it exits, a node hands its partitions to others and syncs every log.
      terminationGracePeriodSeconds: 90
      securityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: broker }
      containers:
        - name: broker
          image: broker
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
          # The pod's name ends in its number, which starts at 0. node.id is that number plus 1.
          command: ["/bin/sh", "-ec"]
          args:
            - |
              id=$((${HOSTNAME##*-} + 1))
              # Resolves in every namespace, whatever the cluster's domain is.
              domain=broker.$NAMESPACE.svc
              cat > /tmp/broker.toml <<END
              "node.id" = $id
              "cluster.id" = "orders"
              "listeners" = "0.0.0.0:9092"
              "advertised.listeners" = "$HOSTNAME.$domain:9092"
              "controller.quorum.voters" = "1@broker-0.$domain:9092,2@broker-1.$domain:9092,3@broker-2.$domain:9092"
              "metrics.listener" = "0.0.0.0:9404"
              "log.dirs" = "/var/lib/broker"
              "default.replication.factor" = 3
              "min.insync.replicas" = 2
              END
              exec broker serve --config /tmp/broker.toml
          ports:
            - { name: kafka, containerPort: 9092 }
            - { name: metrics, containerPort: 9404 }
          # /health answers once the data directory and the metadata log are open, which may take long after a power loss.
          startupProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          # Never /ready here: recovery and catching up take a while, and only a node that reports a failure is to be restarted.
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: metrics }
            periodSeconds: 5
          resources:
            requests: { cpu: 500m, memory: 256Mi }
            # The page cache counts towards the limit, but is freed when memory is needed.
            # The broker derives its limits from this one, and at all of them together it takes about 900 MB.
            limits: { memory: 1Gi }
          volumeMounts:
            - { name: data, mountPath: /var/lib/broker }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
