#!/usr/bin/env bash
# Prints the path of helm. Unless helm is on PATH, it is installed into .cache: from conda-forge if
# micromamba is present, which takes seconds, or else from source, which takes minutes.
set -euo pipefail
cd "$(dirname "$0")/../.."
prefix=$PWD/.cache/helm

command -v helm && exit
if [ ! -x "$prefix/bin/helm" ]; then
	echo "installing helm into $prefix" >&2
	if ! command -v micromamba >/dev/null || ! micromamba create -y -q -p "$prefix" -c conda-forge 'kubernetes-helm=4.*' >&2; then
		GOBIN=$prefix/bin go install helm.sh/helm/v4/cmd/helm@v4.3.2
	fi
fi
echo "$prefix/bin/helm"
