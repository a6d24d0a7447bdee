#!/usr/bin/env bash
# Installs what docs/guides/outbox.md is run with: PostgreSQL, Kafka Connect and Debezium.
set -euo pipefail
cd "$(dirname "$0")/../.."

connect=4.4.0
debezium=3.7.1.Final

# The test changes wal_level, so it needs a server of its own.
TEST_POSTGRES_URL='' internal/testing/testpostgres/install.sh

cache=${XDG_CACHE_HOME:-$HOME/.cache}/delay-scheduler/clients
test/clients/jars.sh "$cache/connect-$connect" "org.apache.kafka:connect-runtime:$connect" org.slf4j:slf4j-simple:1.7.36
test/clients/jars.sh "$cache/debezium-$debezium" "io.debezium:debezium-connector-postgres:$debezium"
mkdir -p .cache/clients
ln -sfn "$cache/connect-$connect" .cache/clients/connect
ln -sfn "$cache/debezium-$debezium" .cache/clients/debezium
