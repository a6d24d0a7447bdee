apiVersion: v2
name: delay-scheduler
description: Delays and retries Kafka records, and manages dead letters
type: application
version: 1.3.0
keywords: [kafka, delay, retry, dead-letter]
annotations:
  licenses: Apache-2.0
