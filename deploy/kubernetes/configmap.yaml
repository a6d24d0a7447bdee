# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.
#
# The configuration of all workloads. `scheduler config default` prints all keys and defaults.
#
# - All processes that share the work have the same group.id.
# - Producers choose the target in a header, so list the targets that they may use in targets.allow.
# - Raise the container's memory limit along with the memory keys, and with schedules.topics: one schedule topic
#   needs 816Mi in place of 560Mi (docs/operate/memory.md).
apiVersion: v1
kind: ConfigMap
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
data:
  scheduler.yaml: |
    forward:
      precision: 20ms
    group:
      id: delay-scheduler
    kafka:
      brokers:
      - kafka-bootstrap.kafka.svc:9092
    memory:
      budget: 293MiB
      cache_dir: /var/cache/delay-scheduler
      max_in_flight: 32MiB
    shutdown:
      drain_timeout: 20s
    sources:
    - max_delay: 1830d
      topics:
      - orders-delay
    - retry:
        steps:
        - 2s
        - 30s
        - 5m
        - 30m
        - 2h
      topics:
      - orders-retry
    targets:
      allow:
      - orders
      - orders-*-redelivery
