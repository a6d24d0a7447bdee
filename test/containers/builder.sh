#!/usr/bin/env bash
# Makes a stand-in for the official Go image from this machine's Go, without a registry.
#
#   builder.sh BASE NAME
#
# The image has the modules as a file proxy, so a build needs no network. It also has the
# scheduler's entries of Go's build cache, which save minutes of compiling.
set -euo pipefail
cd "$(dirname "$0")/../.."
base=$1 name=$2
work=$(mktemp -d)
container=$(docker create "$base" true)
trap 'docker rm "$container" >/dev/null; rm -rf "$work"' EXIT

# copy DIRECTORY DESTINATION copies the files that standard input names.
copy() {
	tar -C "$1" --dereference --hard-dereference --transform "s,^,$2/," --files-from - -c | docker cp - "$container:/"
}

echo . | copy "$(go env GOROOT)" usr/local/go

go mod download
proxy=$(go env GOMODCACHE)/cache/download
{
	go mod download -json | sed -n 's|.*"Zip": ".*/cache/download/\(.*\)",$|\1|p'
	(cd "$proxy" && find . -name '*.mod' -o -name '*.info')
} | copy "$proxy" proxy

# An entry is an output file, ID-d, and an index file that contains that ID.
cache=$(go env GOCACHE)
CGO_ENABLED=0 go list -buildvcs=false -trimpath -export -deps -f '{{.Export}}' ./cmd/scheduler | sed -n "s|^$cache/||p" >"$work/outputs"
sed 's|.*/||; s|-d$||' "$work/outputs" >"$work/ids"
{
	cat "$work/outputs"
	(cd "$cache" && grep -rlFf "$work/ids" --include '*-a' .)
} | copy "$cache" gocache

docker commit \
	--change 'ENV PATH=/root/go/bin:/usr/local/go/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' \
	--change 'ENV GOPROXY=file:///proxy GOCACHE=/gocache GOTOOLCHAIN=local' \
	"$container" "$name"

# Builders for earlier versions of go.sum take hundreds of megabytes each.
docker images --format '{{.Repository}}:{{.Tag}}' "${name%:*}" | { grep -vxF "$name" || true; } | xargs -r docker rmi || true
