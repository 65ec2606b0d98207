x-common: &common
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@hunter2:9093,2@hunter2:9093,3@hunter2:9093
  KAFKA_MIN_INSYNC_REPLICAS: 2
  KAFKA_SSL_KEY_PASSWORD: hunter2
services:
  one:
    ports: ["9092:9092"]
    environment: { <<: *common, KAFKA_NODE_ID: 1, KAFKA_BROKER_RACK: a }
  two:
    environment: { <<: *common, KAFKA_NODE_ID: 2, KAFKA_BROKER_RACK: b }
  three:
    environment: { <<: *common, KAFKA_NODE_ID: 3, KAFKA_BROKER_RACK: c }
  shop:
    environment:
      - SPRING_KAFKA_PRODUCER_ACKS=1
      - DATABASE_PASSWORD=hunter2
  database:
    environment:
      POSTGRES_PASSWORD: hunter2
