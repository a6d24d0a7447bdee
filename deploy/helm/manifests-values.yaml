# The values of the plain manifests in deploy/kubernetes.
config:
  sources:
    - {topics: [orders-delay], max_delay: 1830d}
    - {topics: [orders-retry], retry: {steps: [2s, 30s, 5m, 30m, 2h]}}
  targets:
    allow: [orders, orders-*-redelivery]
topics:
  create: [{name: orders, partitions: 12, replication: 3, groups: [billing]}]
# A checksum would not follow edits of configmap.yaml.
restartOnConfigChange: false
token: {existingSecret: delay-scheduler-token}
networkPolicy: {enabled: true}
dlq: {enabled: true, postgresSecret: delay-scheduler-incidents}
replay:
  enabled: true
  image: registry.example.com/orders-replay:VERSION
  args: [orders-dlq, --precheck, worth-it, --limit, "500", --note, nightly]
