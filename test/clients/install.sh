#!/usr/bin/env bash
# Installs the clients that the examples are run with: packages of Debian where a command
# is missing, everything else into the user's cache, with links in .cache/clients. What is there
# is left alone, so a second run takes no time.
set -euo pipefail
cd "$(dirname "$0")/../.."

kafkajs=2.2.4
spring_kafka=4.2.0
spring_context=6.2.19
quartz=2.5.2

# shellcheck source=test/need.sh
. test/need.sh

need kcat kcat
need jq jq
need javac openjdk-17-jdk-headless # a JRE cannot run a source file
need mvn maven
need node nodejs
need npm npm
need python3 python3

# A directory is named after what is in it; the file in it says that nothing is missing.
cache=${XDG_CACHE_HOME:-$HOME/.cache}/delay-scheduler/clients
mkdir -p "$cache" .cache/clients
venv=$cache/venv-$(cksum <test/clients/requirements.txt | cut -d" " -f1)
if [ ! -e "$venv/complete" ]; then
	echo "installing test/clients/requirements.txt into $venv"
	python3 -c 'import ensurepip' 2>/dev/null || need python3-venv python3-venv
	rm -rf "$venv"
	python3 -m venv "$venv"
	"$venv/bin/pip" install -q --disable-pip-version-check --no-compile -r test/clients/requirements.txt
	touch "$venv/complete"
fi
node=$cache/node-$kafkajs
if [ ! -e "$node/complete" ]; then
	echo "installing kafkajs $kafkajs into $node"
	rm -rf "$node"
	npm install --silent --no-audit --no-fund --prefix "$node" "kafkajs@$kafkajs"
	touch "$node/complete"
fi
spring=$cache/spring-$spring_kafka
test/clients/jars.sh "$spring" "org.springframework.kafka:spring-kafka:$spring_kafka"
cron=$cache/cron-$spring_context-$quartz
test/clients/jars.sh "$cron" "org.quartz-scheduler:quartz:$quartz" "org.springframework:spring-context:$spring_context"
# The names that the tests know.
ln -sfn "$venv" .cache/clients/venv
ln -sfn "$node" .cache/clients/node
ln -sfn "$spring" .cache/clients/spring
ln -sfn "$cron" .cache/clients/cron
