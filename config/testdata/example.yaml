kafka:
  brokers: [localhost:9092]
sources:
  - topics: [payments.retry.30s, payments.retry.5m]
    business_topic: payments.v1
    ladder: [30s, 5m]
    dead_letter_topic: payments.dead
