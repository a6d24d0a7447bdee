#!/usr/bin/env bash
# Writes the release files for `make dist`: an archive for each platform, a .deb for each
# Linux platform, and SHA256SUMS.
#
#   dist.sh VERSION OS/ARCH...
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
version=$1
shift

fail() {
	echo "make dist: $*" >&2
	exit 2
}

[[ $version =~ ^v?[0-9][0-9A-Za-z.+-]*[0-9A-Za-z]$ ]] ||
	fail "\"$version\" is not a package version: build in a git clone, or set one such as VERSION=v1.2.3"
[ $# -gt 0 ] || fail "PLATFORMS is empty: name one, such as PLATFORMS=linux/amd64"
for platform; do
	[[ $platform =~ ^(linux|darwin)/(amd64|arm64)$ ]] ||
		fail "unknown platform \"$platform\": use linux/amd64, linux/arm64, darwin/amd64 or darwin/arm64, separated by spaces"
done

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export STAGE=$work/stage
mkdir -p "$work/dist" "$STAGE/doc/deploy"
cp -R LICENSE README.md CHANGELOG.md docs "$STAGE/doc"
cp -R deploy/grafana deploy/prometheus deploy/systemd "$STAGE/doc/deploy"
chmod -R u=rwX,go=rX "$STAGE/doc"

# An archive that root unpacks must not give its files to the builder's uid.
owner=(--uid 0 --gid 0)
[[ $(tar --version) != *GNU* ]] || owner=(--owner 0 --group 0)

number=${version#v}
# In Debian a pre-release has a tilde, which sorts before the release.
DEB_VERSION=$(echo "$number" | tr - '~')
export DEB_VERSION DEB_MAINTAINER=${DEB_MAINTAINER:-Delay Scheduler maintainers}

for platform; do
	os=${platform%/*} arch=${platform#*/}
	name=delay-scheduler_${number}_${os}_$arch
	echo "building $name"
	CGO_ENABLED=0 GOOS=$os GOARCH=$arch "${GO:-go}" build -trimpath -ldflags "-s -w -X main.version=$version" \
		-o "$STAGE/scheduler" ./cmd/scheduler
	cp -R "$STAGE/doc" "$work/$name"
	cp "$STAGE/scheduler" "$work/$name"
	COPYFILE_DISABLE=1 tar -czf "$work/dist/$name.tar.gz" "${owner[@]}" --numeric-owner -C "$work" "$name"
	rm -r "${work:?}/$name"
	if [ "$os" = linux ]; then
		DEB_ARCH=$arch "${NFPM:-nfpm}" package --config deploy/package/nfpm.yaml \
			--target "$work/dist/delay-scheduler_${number}_$arch.deb" >/dev/null
	fi
done

sum=(sha256sum)
command -v sha256sum >/dev/null || sum=(shasum -a 256)
(cd "$work/dist" && "${sum[@]}" delay-scheduler_* >SHA256SUMS)

# Only a complete build replaces the previous one.
mkdir -p dist
rm -f dist/delay-scheduler_* dist/SHA256SUMS
mv "$work"/dist/* dist
ls dist
