#!/usr/bin/env bash
# Compiles JUnit tests against a starter and the JUnit extension, and runs them several times in one JVM:
#   junit.sh boot3|boot4 RUNS [SOURCE...]
# Without a source, it takes the configuration and the Java files of examples/shop. maven.sh must have run.
# The tests find the scheduler as a user's do. Testcontainers is on the class path only if DELAY_SCHEDULER_IMAGE is set.
set -euo pipefail
root=$(realpath "$(dirname "$0")/../..")
java=$root/clients/java
boot=$1
runs=$2
shift 2

dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
if [ $# -eq 0 ]; then
	cd "$dir" # The test names its configuration by a relative path.
	cp "$root/examples/shop/scheduler.yaml" .
	set -- "$root"/examples/shop/*.java
fi

version=$(sed -n "s|.*<$boot.version>\(.*\)</.*|\1|p" "$java/pom.xml")
jars=${XDG_CACHE_HOME:-$HOME/.cache}/delay-scheduler/clients/junit-$version${DELAY_SCHEDULER_IMAGE:+-testcontainers}
"$root/test/clients/jars.sh" "$jars" --parent "org.springframework.boot:spring-boot-dependencies:$version" \
	org.springframework.boot:spring-boot-starter-test org.junit.platform:junit-platform-launcher \
	${DELAY_SCHEDULER_IMAGE:+org.testcontainers:testcontainers}

starter=$java/spring/$boot/target
json=$(tr : '\n' <"$java/junit/target/classpath.txt" | grep nanojson) # the extension's only required dependency
classpath="$dir/classes:$java/junit/target/classes:$json:$starter/classes:$(cat "$starter/classpath.txt"):$jars/libs/*"
javac -J-XX:TieredStopAtLevel=1 -proc:none -parameters -cp "$classpath" -d "$dir/classes" "$root/test/clients/testdata/junit/Repeat.java" "$@"
java -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlogging.level.org.apache.kafka=error -Dspring.main.banner-mode=off \
	-cp "$classpath" Repeat "$runs" "$dir/classes"
