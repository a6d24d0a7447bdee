package deploy

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	operatorRole = "config: {access: {proxies: [10.42.0.0/16], operators: {groups: [on-call]}}}"
	nginxLogin   = `annotations: {nginx.ingress.kubernetes.io/auth-url: "https://sso.example.com/oauth2/auth"}`
)

// dryRun installs the chart with the given values, and returns its objects and notes, or its error.
func dryRun(t *testing.T, values string) (out string, ok bool) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(file, []byte(values), 0o600))
	return helm(t, "install", schedulers, chart, "--dry-run=client", "-f", file)
}

func ingressWith(settings string) string {
	return "ingress: {enabled: true, hosts: [ops.example.com], " + settings + "}\n"
}

// Such an Ingress passes on the X-Forwarded-User header of any client, from a trusted address.
func TestChartRefusesRolesBehindIngressWithoutLogin(t *testing.T) {
	plain := ingressWith("")
	for name, values := range map[string]string{
		"operators":          plain + operatorRole,
		"viewers":            plain + `config: {access: {proxies: [10.42.0.0/16], viewers: {users: ["*"]}}}`,
		"dotted key":         plain + "config: {access.proxies: [10.42.0.0/16], access.operators.users: [ann]}",
		"dotted section":     plain + "config: {access: {proxies: [10.42.0.0/16]}, access.operators: {users: [ann]}}",
		"dotted inner key":   plain + "config: {access: {proxies: [10.42.0.0/16], viewers.groups: [staff]}}",
		"variable":           plain + "extraEnv: [{name: SCHEDULER_ACCESS_OPERATORS_GROUPS, value: on-call}]",
		"secret variable":    plain + "extraEnv: [{name: SCHEDULER_ACCESS_VIEWERS_USERS, valueFrom: {secretKeyRef: {name: a, key: b}}}]",
		"certificate only":   ingressWith("annotations: {cert-manager.io/cluster-issuer: internal}") + operatorRole,
		"unknown middleware": ingressWith("annotations: {traefik.ingress.kubernetes.io/router.middlewares: a@file}") + operatorRole,
	} {
		t.Run(name, func(t *testing.T) {
			out, ok := dryRun(t, values)
			require.False(t, ok, "the chart was rendered")
			require.Contains(t, out, "set ingress.authenticates to true")
		})
	}
}

func TestChartAllowsRolesBehindIngressWithLogin(t *testing.T) {
	for _, settings := range []string{
		"className: traefik, authenticates: true",
		"className: nginx-internal, " + nginxLogin,
		nginxLogin,
	} {
		out, ok := dryRun(t, ingressWith(settings)+operatorRole)
		require.True(t, ok, out)
		require.Contains(t, out, "kind: Ingress")
		require.Contains(t, out, "The Ingress must replace the user and groups headers")
	}
}

func TestChartAllowsProxiesWithoutRolesBehindPlainIngress(t *testing.T) {
	out, ok := dryRun(t, ingressWith("")+"config: {access: {proxies: [10.42.0.0/16], operators: {users: []}}}")
	require.True(t, ok, out)
	require.Contains(t, out, "kind: Ingress")
}

func TestChartWarnsOfRolesBehindExposedService(t *testing.T) {
	const warning = "can arrive from a node's address"
	out, ok := dryRun(t, operatorRole)
	require.True(t, ok, out)
	require.NotContains(t, out, warning)

	out, ok = dryRun(t, "service: {type: LoadBalancer}\n"+operatorRole)
	require.True(t, ok, out)
	require.Contains(t, out, warning)
}
