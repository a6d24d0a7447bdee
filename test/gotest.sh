#!/usr/bin/env bash
# Runs go test with the given arguments. It prints a line for each package as it ends, and repeats
# the failures at the end. Unlike go test, it fails if no test ran.
#
# Go's result cache is off, because Go cannot see that a test depends on a binary or a broker. To use
# it for some packages, end the arguments with: --uncached PACKAGE... --cached PACKAGE...
#
#   TEST_REPORTS=DIR   keep the output of go test -json there, in a new file for each run
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
gotestsum=$("$root/test/tool.sh" gotestsum)

if [ -n "${TEST_REPORTS:-}" ]; then
	mkdir -p "$TEST_REPORTS"
	report=$(mktemp "$TEST_REPORTS/run-XXXXXX")
else
	report=$(mktemp)
	trap 'rm -f "$report"' EXIT
fi

format=pkgname
if [[ " $* " == *" -v "* ]]; then
	format=standard-verbose
fi

# run_tests calls go test once for each list of packages. The linter runs vet.
run_tests() {
	local command=("${GO:-go}" test -json -vet=off) args=() uncached=() cached=() list='' arg code=0
	trap 'exit 130' INT
	for arg; do
		case $list,$arg in
		,--uncached | --uncached,--cached) list=$arg ;;
		--uncached,*) uncached+=("$arg") ;;
		--cached,*) cached+=("$arg") ;;
		*) args+=("$arg") ;;
		esac
	done
	if [ -z "$list" ] || [ ${#uncached[@]} -gt 0 ]; then
		"${command[@]}" -count=1 "${args[@]}" "${uncached[@]}" || code=$?
	fi
	if [ ${#cached[@]} -gt 0 ]; then
		"${command[@]}" "${args[@]}" "${cached[@]}" || code=$?
	fi
	return "$code"
}

"$gotestsum" --format "$format" --format-icons text --format-hide-empty-pkg --hide-summary skipped --jsonfile "$report" \
	--raw-command -- bash -c "$(declare -f run_tests)"'; run_tests "$@"' run_tests "$@"

# A parent passes even if all its subtests were skipped or none was selected, so only the innermost
# tests count. Split at the quotes, an event has its action, package and test in fields 8, 12 and 16.
if ! awk -F'"' '
	$8 == "run" { name = $16; while (sub(/\/[^\/]*$/, "", name)) parent[$12, name] = 1 }
	$8 == "pass" && $14 == "Test" && !parent[$12, $16] { passed[$12] = 1 }
	$14 == "Output" && /no tests to run/ { delete passed[$12] }
	END { for (package in passed) exit 0; exit 1 }
' "$report"; then
	echo "no test ran: check PKG and RUN. FLAGS=-v shows why tests were skipped; make test-integration includes the slow ones" >&2
	exit 1
fi
