controller:
  replicaCount: 3
  extraConfig: |
    min.insync.replicas=2
broker:
  replicaCount: 2
sasl:
  client:
    passwords: [hunter2]
provisioning:
  topics:
    - name: events
      partitions: 2
      replicationFactor: 3
      config:
        retention.ms: 60000
