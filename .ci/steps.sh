# shellcheck shell=bash
# Sourced by run and release. It prepares the machine and defines step.

# shellcheck source=test/need.sh
. test/need.sh

if ! command -v go >/dev/null; then
	echo "go is missing: install the version that go.mod names, or a later one" >&2
	exit 1
fi
need make make
need curl curl
need git git
need javac openjdk-17-jdk-headless
need mvn maven
need gcc build-essential # for the race detector
internal/testing/testkafka/install-kdc.sh

# No variable of the caller may narrow the tests, and a missing server is a failure.
unset PKG EXCEPT RUN FLAGS RACE PART MAKEFLAGS KAFKA_VERSION TEST_SCHEDULER TEST_ONE_SEED "${!TEST_KAFKA_@}"
export TEST_POSTGRES=required TEST_KDC=required

# These are the flags of the image and of `make dist`. With them, all steps and all checkouts share
# the compiled packages.
GOFLAGS="$(go env GOFLAGS) -trimpath"
export GOFLAGS CGO_ENABLED=0

results=()
failed=0

# record SECONDS EXIT_CODE NAME adds a line to the summary.
record() {
	local result=ok
	if [ "$2" -ne 0 ]; then
		result=FAILED
		failed=1
	fi
	results+=("$(printf '%3dm%02ds  %-6s  %s' $(($1 / 60)) $(($1 % 60)) "$result" "$3")")
}

# step NAME COMMAND... runs a command once. After a failure the other steps still run, and the script fails at its end.
step() {
	local name=$1 began=$SECONDS code=0
	shift
	printf '\n== %s: %s\n' "$name" "$*"
	"$@" || code=$?
	record $((SECONDS - began)) "$code" "$name"
}

summary() {
	record "$SECONDS" $(($? + failed)) total
	printf '\n== summary\n'
	printf '%s\n' "${results[@]}"
	exit "$failed"
}
trap summary EXIT
trap 'exit 130' INT TERM
