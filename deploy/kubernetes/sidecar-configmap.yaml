# The configuration of one service's sidecar. Replace "orders" with your topic. It is the output of:
#
#   scheduler config init --brokers kafka-bootstrap.kafka.svc:9092 --topic orders --group-id orders-delay-scheduler
#
# If you raise memory.budget, raise the container's memory limit too (docs/operate/memory.md).
# With --schedules, raise it to the size that the new file states.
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
      # properties_file: client.properties  # for TLS and a login, in place of brokers
    group:
      id: orders-delay-scheduler  # keep it, as a new id can send records again
    sources:
      - {topics: [orders-delay], max_delay: 1830d}  # five years; a record with a longer delay is dead-lettered
      - topics: [orders-retry]
        retry: {steps: [2s, 30s, 5m, 30m, 2h]}  # the wait before each retry; the sixth failure is dead-lettered
    targets:  # records for any other topic are dead-lettered
      allow: [orders, "orders-*-redelivery"]  # * is any consumer group; it also matches orders-eu's redelivery topics
    forward:
      precision: 20ms  # records are up to this much later, for less CPU time
    memory:  # for a sidecar of 192 MiB: about 3 million pending records, or 750,000 named ones
      budget: 37MiB
      max_in_flight: 8MiB
      cache_dir: /var/tmp  # up to 2 GiB of a larger backlog, in an encrypted file that ends with the process
    dead_letters:
      topics: [orders-dlq]  # what "scheduler dlq" lists and replays

    # With this file as scheduler.yaml, run the commands below.
    # If orders does not exist yet, add to the first: --partitions 12 --replication 3 (1 on a single broker).
    # If a consumer retries, add --consumer-group GROUP to the first, or its retries will not arrive.
    #   scheduler topics create -c scheduler.yaml --topic orders --yes
    #   scheduler check -c scheduler.yaml
    #   scheduler run -c scheduler.yaml
