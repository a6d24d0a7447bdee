# Configuration for compose.yaml. `scheduler config default` prints all keys and defaults.
kafka:
  brokers: [kafka:19092]

group:
  id: delay-scheduler
  # A restarted container with this id resumes its partitions at once. Each instance needs its own
  # id.
  instance_id: compose-1
  # With instance_id, this must exceed the container's restart time.
  session_timeout: 30s

sources:
  - {topics: [orders-delay]}
  - {topics: [orders-retry], retry: {steps: [2s, 30s, 5m, 30m, 2h]}}

targets:
  # Producers choose the target in a header, so list the targets that they may use.
  allow: ["orders"]
  # Caps what the whole group sends to a target, such as 500/s or 30/m (docs/guides/rate-limits.md).
  # limits: [{topics: [orders], rate: 500/s}]

memory:
  # Raise mem_limit in compose.yaml along with these, and to 928m with a schedule topic (docs/operate/memory.md).
  budget: 293MiB
  max_in_flight: 32MiB
  cache_dir: /var/lib/delay-scheduler/cache

dead_letters:
  # Runs the DLQ service in this process, with its SQLite file on a volume.
  enabled: true
  data_dir: /var/lib/delay-scheduler

shutdown:
  # stop_grace_period must exceed this plus 10 s.
  drain_timeout: 20s
