#!/bin/sh
# zoneinfo.sh FROM TO copies the zone files in FROM to the directory TO, if they are newer than those that Go embeds in the binary.
# Otherwise it leaves TO empty, because the binary prefers any file to its own rules.
set -eu
from=${1:?name the directory of the zone files}
to=${2:?name the directory to fill}
mkdir -p "$to"

# version PREFIX FILE prints the version, such as 2025c, that follows PREFIX in FILE.
version() {
	[ ! -f "$2" ] || sed -n "s/^$1\([0-9]\{4\}[a-z]\).*/\1/p" "$2"
}

embedded=$(version 'DATA=' "$(go env GOROOT)/lib/time/update.bash")
offered=$(version '# version ' "$from/tzdata.zi")
newest=$(printf '%s\n' "$embedded" "$offered" | LC_ALL=C sort | tail -n 1)
if [ -z "$embedded" ] || [ "$newest" = "$embedded" ]; then
	echo "zone rules: Go's ${embedded:-own}; $from has ${offered:-no known version}"
	exit 0
fi

# tzdata.zi lists each zone (Z NAME) and its other names (L ZONE NAME). Debian 13 has no file for names such as
# Canada/Pacific, which would then keep the old rules.
awk '$1 == "Z" { print $2, $2 } $1 == "L" { print $2, $3 }' "$from/tzdata.zi" | while read -r zone name; do
	if [ -f "$from/$zone" ]; then
		mkdir -p "$(dirname "$to/$name")"
		cp "$from/$zone" "$to/$name"
	fi
done
cp "$from/tzdata.zi" "$to"
echo "zone rules: $offered from $from, in place of Go's $embedded"
