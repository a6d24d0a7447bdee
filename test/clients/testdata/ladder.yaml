sources:
  - topics: [payments.retry.1h]
    business_topic: payments
    ladder: [1h]
