spring:
  datasource:
    password: hunter2
  kafka:
    bootstrap-servers:
      - hunter2:9092
    producer:
      acks: 0
      properties:
        "[linger.ms]": 20
    consumer:
      group-id: billing
---
spring:
  config.activate.on-profile: test
  kafka.producer.acks: all
