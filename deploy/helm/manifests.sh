#!/usr/bin/env bash
# Generates the plain manifests from the chart, into deploy/kubernetes or the given directory. Without a directory,
# it also updates the chart's copy of its defaults.
set -euo pipefail
chart=$(dirname "$0")
out=${1:-$chart/../kubernetes}
helm=$("$chart/../../test/deploy/helm.sh")

if [ $# -eq 0 ]; then
	{
		echo '# Generated from values.yaml by manifests.sh, for templates/_defaults.tpl.'
		grep -vE '^ *(#|$)' "$chart/values.yaml"
	} >"$chart/defaults.yaml"
fi

# render FILE [FLAG...]
render() {
	local file=$1 text
	shift
	# Helm's versions differ in the empty lines around a document.
	text=$("$helm" template delay-scheduler "$chart" --kube-version 1.34.0 -f "$chart/manifests-values.yaml" --show-only "templates/$file" "$@" |
		grep -v -e '^---$' -e '^# Source: ' -e '^$')
	printf '# Generated from deploy/helm by manifests.sh. Edit a copy, or change the chart.\n#\n%s\n' "$text" >"$out/$file"
}

for name in configmap service deployment poddisruptionbudget networkpolicy console-service console-networkpolicy desk desk-service replay topics; do
	render "$name.yaml"
done
render statefulset.yaml --set kind=StatefulSet
render console-ingress.yaml --set 'ingress.enabled=true,ingress.hosts={scheduler.example.com},ingress.tlsSecret=scheduler-tls' \
	--set 'networkPolicy.enabled=false'
render hpa.yaml --set autoscaling.enabled=true
render desk-sqlite.yaml --set dlq.postgresSecret= --set replay.enabled=false
