# Configuration of delay-scheduler.service. `scheduler config default` prints all keys and defaults.
# After a change, run `systemctl restart delay-scheduler`.
kafka:
  brokers: [localhost:9092]

# Give each deployment its own id before its first start.
# group:
#   id: orders-scheduler

# Required: the delay and retry topics of this installation.
# sources:
#   - {topics: [orders-delay]}
#   - {topics: [orders-retry], retry: {}}

# Producers choose the target in a header, so list the targets that they may use.
# targets:
#   allow: ["orders"]

memory:
  budget: 293MiB
  # For backlogs beyond the budget. The unit creates this directory.
  cache_dir: /var/cache/delay-scheduler

http:
  # To serve other machines, use 0.0.0.0:8080 and set http.tls.
  listen: 127.0.0.1:8080
  # The package writes a random token to this file when it is installed.
  token_file: /etc/delay-scheduler/token

dead_letters:
  # true runs the DLQ service in this process.
  enabled: false
  # The unit lets the service keep data only here.
  data_dir: /var/lib/delay-scheduler

shutdown:
  # The unit's TimeoutStopSec must exceed this plus 10 s.
  drain_timeout: 20s
