#!/usr/bin/env bash
# Puts Java libraries, with all that they need, into a directory:
#   jars.sh DIRECTORY [--parent GROUP:ARTIFACT:VERSION] GROUP:ARTIFACT[:VERSION]...
# A library without a version gets it from the parent POM.
# A directory that has just these already is left alone.
set -euo pipefail

dir=$1
shift
wanted=$*
if [ "$(cat "$dir/complete" 2>/dev/null)" = "$wanted" ]; then
	exit
fi
echo "installing $wanted into $dir"

coordinates() {
	IFS=: read -r group artifact version <<<"$1"
	echo "<groupId>$group</groupId><artifactId>$artifact</artifactId>${version:+<version>$version</version>}"
}

rm -rf "$dir"
mkdir -p "$dir"
{
	echo '<project xmlns="http://maven.apache.org/POM/4.0.0"><modelVersion>4.0.0</modelVersion>'
	if [ "$1" = --parent ]; then
		echo "<parent>$(coordinates "$2")<relativePath/></parent>"
		shift 2
	fi
	echo '<groupId>delay-scheduler</groupId><artifactId>jars</artifactId><version>1</version><dependencies>'
	for jar in "$@"; do
		echo "<dependency>$(coordinates "$jar")</dependency>"
	done
	echo '</dependencies></project>'
} >"$dir/pom.xml"
mvn -q -B -Dstyle.color=never -f "$dir/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$(realpath "$dir")/libs"
echo "$wanted" >"$dir/complete"
