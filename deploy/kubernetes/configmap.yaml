# Configuration for the Deployment and the StatefulSet. `scheduler config default` prints all keys
# and defaults.
apiVersion: v1
kind: ConfigMap
metadata:
  name: delay-scheduler
  labels:
    app.kubernetes.io/name: delay-scheduler
data:
  scheduler.yaml: |
    kafka:
      brokers: [kafka-bootstrap.kafka.svc:9092]
    group:
      # All processes that share the work have the same id.
      id: delay-scheduler
    targets:
      # Producers choose the target in a header, so list the targets that they may use.
      allow: ["orders", "orders-*-redelivery"]
    memory:
      # Raise the container's memory limit along with these (docs/memory.md).
      budget: 256MiB
      max_in_flight: 32MiB
    shutdown:
      # terminationGracePeriodSeconds must exceed this plus 10 s for leaving the group.
      drain_timeout: 20s
