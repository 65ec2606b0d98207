# Random scenarios on four machines: each pod runs a quarter of the seeds, and writes to a folder of its own in a shared volume.
# Set `image` to an image built from trial.Dockerfile in this directory, then run: kubectl apply -f fuzz-job.yaml
# In a pod that mounts the volume, `trial fuzz merge /fuzz/*` makes one list of the results, also before all pods are done.
# Needs Kubernetes 1.29 or later, and a storage class that several nodes can write to.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: fuzz
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 10Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: fuzz
spec:
  completionMode: Indexed
  # As many as `--shards` below.
  completions: 4
  parallelism: 4
  # A pod that is evicted or killed is replaced, and the next one continues its work. A fuzz that ended by itself is not run again:
  # codes 1, 3 and 4 mean that it found something, and 2 that an argument is wrong.
  backoffLimitPerIndex: 10
  podFailurePolicy:
    rules:
      - action: FailIndex
        onExitCodes: { containerName: fuzz, operator: In, values: [1, 2, 3, 4] }
      - action: Ignore
        onPodConditions:
          - type: DisruptionTarget
  template:
    metadata:
      labels: { app: fuzz }
    spec:
      restartPolicy: Never
      securityContext: { runAsUser: 10001, runAsGroup: 10001, fsGroup: 10001 }
      containers:
        - name: fuzz
          image: trial
          command: [trial, fuzz]
          # With an object store as `--out`, the working copy is in ./runs.
          workingDir: /work
          args:
            - --seeds=100000
            - --shards=4
            - --shard-index=$(JOB_COMPLETION_INDEX)
            - --out=/fuzz/$(JOB_COMPLETION_INDEX)
          resources:
            requests: { cpu: "4", memory: 2Gi }
          volumeMounts:
            - { name: fuzz, mountPath: /fuzz }
            - { name: work, mountPath: /work }
      volumes:
        - name: fuzz
          persistentVolumeClaim: { claimName: fuzz }
        - name: work
          emptyDir: {}
