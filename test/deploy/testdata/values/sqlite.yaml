kind: StatefulSet
replicas: 3
config:
  group: {session_timeout: 55s}
  dead_letters:
    alerts: {format: slack, webhook_file: /run/secrets/alerts/webhook}
secrets: {alerts: slack}
dlq:
  enabled: true
  volume: {storageClassName: fast, accessMode: ReadWriteOnce, size: 5Gi}
networkPolicy: {enabled: true}
