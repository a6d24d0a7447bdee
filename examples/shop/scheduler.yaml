kafka:
  brokers: ${KAFKA_BROKERS}
group:
  id: shop-scheduler
sources:
  - topics: [orders-delay, reports-delay]
  - topics: [orders-retry, payments-retry]
    retry: {steps: [30s, 5m, 1h]}
schedules:
  topics: [reports-schedule]
