# The configuration, the same for the Deployment and the StatefulSet. What is
# not here has its default: `scheduler config default` prints all keys.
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
      # A producer chooses its target by a header, so name what may be written to.
      allow: ["orders", "orders-*-redelivery"]
    memory:
      # The container's memory limit has to be above 1.2 x budget + max_in_flight + 80 MiB.
      budget: 256MiB
      max_in_flight: 32MiB
    shutdown:
      # terminationGracePeriodSeconds has to be above this and the 10 s for leaving the group.
      drain_timeout: 20s
