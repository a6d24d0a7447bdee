#!/usr/bin/env bash
# Lints, builds and unit-tests clients/java, and writes the class paths with which the tests here run Spring programs.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The build is too short to repay the optimizing compiler.
MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1 -XX:+UseSerialGC" \
	mvn -B -ntp -Dstyle.color=never -f clients/java -Pcheck "$@" verify
