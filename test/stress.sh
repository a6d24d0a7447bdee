#!/usr/bin/env bash
# stress.sh MINUTES DIR... repeats the quick tests of the packages in these directories, shuffled and
# beside a busy loop. It finishes the runs in progress when the time is up. It keeps the
# output of each failed run under .cache/stress, and fails at the end if there was one.
#
#   RUN=PATTERN   only these tests
#   PARALLEL=N    how many packages are tested at one time
set -euo pipefail

if [[ ! ${1:-} =~ ^[1-9][0-9]*$ ]]; then
	echo "MINUTES is \"${1:-}\", want a whole number such as 30" >&2
	exit 2
fi
deadline=$(($(date +%s) + $1 * 60))
shift

mkdir -p .cache/stress
failures=$(mktemp -d "$PWD/.cache/stress/run-XXXXXX")
work=$(mktemp -d)

# repeat DIR BINARY PATTERN COUNT runs tests, and leaves their output in BINARY.log.
repeat() {
	local result=PASS kept='' began=$SECONDS runs
	if ! (cd "$1" && "$2" -test.short -test.v -test.shuffle=on -test.timeout=20m -test.run="$3" -test.count="$4") >"$2.log" 2>&1; then
		result=FAIL
		kept=$(mktemp "$failures/${1##*/}-XXXXXX")
		cp "$2.log" "$kept"
	fi
	runs=$(grep -acE '^--- (PASS|FAIL)' "$2.log" || true)
	echo "$runs" >>"$work/runs"
	echo "$result  $1 -count=$4 ($runs runs, $((SECONDS - began))s) $kept"
}

# fast LOG prints a pattern for the tests whose two runs took under 50 ms on average. Subtests are
# checked too, because a test's time leaves out its parallel ones.
fast() {
	awk '
		$1 == "---" && $2 ~ /PASS|FAIL/ {
			split($3, path, "/")
			seconds[$3] += substr($4, 2)
			slow[path[1]] += seconds[$3] >= 0.1
		}
		END { for (name in slow) if (!slow[name]) printf "%s^%s$", n++ ? "|" : "", name }
	' "$1"
}

# stress DIR is one round of one package. The second run of a test shows state left by the first.
stress() {
	local binary=$work/$1/stress.test pattern
	[ "$(date +%s)" -lt "$deadline" ] || return 0
	[ -x "$binary" ] || "${GO:-go}" test -C "$1" -c -vet=off -ldflags=-w -o "$binary"
	repeat "$1" "$binary" "${RUN:-}" 2
	[ "$(date +%s)" -lt "$deadline" ] || return 0
	pattern=$(fast "$binary.log")
	[ -z "$pattern" ] || repeat "$1" "$binary" "$pattern" 100
}
export -f repeat fast stress
export deadline failures work

# The busy loop also ends if this script is killed.
while kill -0 $$ 2>/dev/null; do :; done &
trap 'kill $!; rm -rf "$work"' EXIT

while [ "$(date +%s)" -lt "$deadline" ]; do
	for dir; do printf '%s\0' "$dir"; done | xargs -0 -r -n 1 -P "${PARALLEL:-4}" bash -euc 'stress "$@"' stress
	grep -qsvx 0 "$work/runs" || break
done

if ! rmdir "$failures" 2>/dev/null; then
	awk '/^--- FAIL/ { failed[$3]++ } END { for (name in failed) print name, "failed", failed[name], "times" }' "$failures"/*
	echo "the output of each failed run, with its -test.shuffle seed, is in $failures" >&2
	exit 1
fi
if ! grep -qsvx 0 "$work/runs"; then
	echo "no test ran: check PKG and RUN" >&2
	exit 1
fi
