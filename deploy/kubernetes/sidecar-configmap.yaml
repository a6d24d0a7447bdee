# The configuration of one service's sidecar. Copy it for each service and replace "orders".
apiVersion: v1
kind: ConfigMap
metadata:
  name: orders-delay-scheduler
  labels:
    app.kubernetes.io/name: orders
data:
  scheduler.yaml: |
    kafka:
      brokers: [kafka-bootstrap.kafka.svc:9092]
    group:
      # One group for each service: the members of a group must have the same rules.
      id: orders-delay-scheduler
    # Only this service's topics. The default, *-delay and *-retry, also matches those of other
    # services, and a topic that two groups read is delivered twice.
    sources:
      - topics: [orders-delay]
        names: key
      - topics: [orders-retry]
        retry: {}
    targets:
      allow: ["orders", "orders-*-redelivery"]
    forward:
      # Records are up to this much later, for a fraction of the CPU time (docs/operate/memory.md#cpu-and-precision).
      precision: 20ms
    memory:
      # Enough for about 3 million pending records in a pod, or 750,000 named ones.
      # Raise the container's memory limit along with these (docs/operate/memory.md).
      budget: 32MiB
      max_in_flight: 8MiB
      # For records with varied delays that exceed the budget (docs/operate/memory.md#payload-cache).
      # It needs the emptyDir in sidecar.yaml.
      # cache_dir: /var/cache/delay-scheduler
      # cache_size: 1GiB
    shutdown:
      # terminationGracePeriodSeconds must exceed this plus 10 s for leaving the group.
      drain_timeout: 20s
