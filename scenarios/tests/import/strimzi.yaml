apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: { name: controllers }
spec: { replicas: 3, roles: [controller] }
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaNodePool
metadata: { name: brokers }
spec: { replicas: 4, roles: [broker] }
---
apiVersion: kafka.strimzi.io/v1
kind: Kafka
metadata:
  name: shop
spec:
  kafka:
    version: 4.1.0
    config:
      min.insync.replicas: 2
      ssl.keystore.password: hunter2
---
apiVersion: kafka.strimzi.io/v1
kind: KafkaTopic
metadata:
  name: orders
spec:
  topicName: Orders
  partitions: 3
  replicas: 2
---
apiVersion: v1
kind: Secret
stringData:
  password: hunter2
