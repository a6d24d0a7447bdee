# A broker, its topics and one scheduler on one machine.
#
#   docker-compose -f deploy/compose.yaml up -d --build
#   docker-compose -f deploy/compose.yaml run --rm sender     # a record that arrives after 5 s
#   docker-compose -f deploy/compose.yaml exec scheduler scheduler dlq groups
#   docker-compose -f deploy/compose.yaml run --rm token cat /run/secrets/token
#   docker-compose -f deploy/compose.yaml down                # -v removes the data, too
#
# Needs docker-compose 1.29 or later. KAFKA_IMAGE must follow the official image's conventions
# (KAFKA_* variables, KRaft). SCHEDULER_IMAGE names the image that is built, and BUILDER_IMAGE
# replaces the Dockerfile's Go image. On the host, the broker is at localhost:9092 (KAFKA_PORT)
# and the console at http://127.0.0.1:8080/ui/ (HTTP_PORT), where you log in with the token.

services:
  kafka:
    image: ${KAFKA_IMAGE:-apache/kafka:4.1.1}
    hostname: kafka
    environment:
      # Setting any variable disables the image's default file, so all are set here.
      CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:19092,HOST://localhost:${KAFKA_PORT:-9092}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      # A single broker allows only one replica.
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
    volumes:
      - kafka-data:/var/lib/kafka/data
    ports:
      - "127.0.0.1:${KAFKA_PORT:-9092}:9092"
    healthcheck:
      # Checks only the port, because Kafka's tools would start a JVM each time.
      test: ["CMD", "bash", "-c", "exec 3<>/dev/tcp/127.0.0.1/19092"]
      interval: 2s
      timeout: 5s
      retries: 150
    restart: unless-stopped

  # Creates the topics and exits. The scheduler creates its progress and status topics itself.
  topics:
    image: ${KAFKA_IMAGE:-apache/kafka:4.1.1}
    depends_on:
      kafka:
        condition: service_healthy
    entrypoint: ["bash", "-euc"]
    command:
      # Retention: max_delay (90 d by default) and a week; a delay counts from the append time.
      - |
        create() {
          /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --create --if-not-exists --partitions 4 --topic "$$@"
        }
        for topic in orders-delay orders-retry; do
          create "$$topic" --config message.timestamp.type=LogAppendTime --config retention.ms=8380800000
        done
        create orders-dlq --config retention.ms=16761600000 --config max.message.bytes=1114124
        create orders
    restart: "no"

  # Writes a random HTTP token once and exits. It uses the broker's image, which has a shell.
  token:
    image: ${KAFKA_IMAGE:-apache/kafka:4.1.1}
    user: root
    network_mode: none
    command:
      - bash
      - -euc
      - |
        umask 077
        test -s /run/secrets/token || od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >/run/secrets/token
        chown 65532 /run/secrets/token
    volumes:
      - token:/run/secrets
    restart: "no"

  scheduler:
    image: ${SCHEDULER_IMAGE:-delay-scheduler:latest}
    build: &build
      context: ..
      args: [BUILDER_IMAGE]
    depends_on:
      topics:
        condition: service_completed_successfully
      token:
        condition: service_completed_successfully
    environment:
      # Set here, not in scheduler.yaml, so that `scheduler health` in the container has it too.
      SCHEDULER_HTTP_TOKEN_FILE: /run/secrets/token
    volumes:
      - token:/run/secrets:ro
      - ./scheduler.yaml:/etc/delay-scheduler/scheduler.yaml:ro
      # The incident store and the payload cache. All other state is in Kafka.
      - incidents:/var/lib/delay-scheduler
      # The payload cache, with the file of `scheduler config init`.
      - cache:/var/tmp
    ports:
      - "127.0.0.1:${HTTP_PORT:-8080}:8080"
    # Must exceed shutdown.drain_timeout plus 10 s, or the process is killed while draining.
    stop_grace_period: 35s
    # See memory in scheduler.yaml.
    mem_limit: 672m
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped

  # Sends one delayed record and waits for it.
  sender:
    image: ${SCHEDULER_IMAGE:-delay-scheduler:latest}
    build: *build
    profiles: [sender]
    command: [send, --brokers, "kafka:19092", --topic, orders-delay, --target, orders, --delay, 5s, --key, order-1, --wait, hello]
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: "no"

volumes:
  kafka-data:
  incidents:
  cache:
  token:
