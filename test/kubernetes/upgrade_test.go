package kubernetes

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testproc"
)

// The API server refuses changes to selectors and some other fields. That shows without any pod.
func TestReleasedChartUpgradesAndRollsBack(t *testing.T) {
	n := newNamespace(t, "upgrade")
	released := t.TempDir()
	commit := testproc.Releases[len(testproc.Releases)-1].Commit
	out, err := exec.Command("bash", "-o", "pipefail", "-c", `git -C ../.. archive "$0:deploy/helm" | tar -x -C "$1"`, commit, released).CombinedOutput()
	require.NoError(t, err, "%s", out)
	n.must("", "helm", "install", release, released, "--set", "replicas=0,dlq.enabled=true,dlq.replicas=0,networkPolicy.enabled=true",
		"--set-json", `config.sources=[{"topics": ["*-delay"]}, {"topics": ["*-retry"], "retry": {}}]`)
	state := func() string {
		return n.kubectl("get", "services,ingresses,networkpolicies,deployments,statefulsets", "-o", "name") +
			n.kubectl("get", "secret", release+"-token", "-o", "jsonpath={.data.token}")
	}
	before := state()

	n.must("", "helm", "upgrade", release, deploy+"/helm", "--reuse-values")
	require.Contains(t, state(), "service/"+release+"-console")
	n.must("", "helm", "upgrade", release, deploy+"/helm", "--reuse-values", "--set",
		"ingress.enabled=true,ingress.hosts={ops.example.com},ingress.path=/scheduler,networkPolicy.console[0].ipBlock.cidr=10.244.0.0/24")
	require.Contains(t, state(), "ingress.networking.k8s.io/"+release+"-console")

	n.must("", "helm", "rollback", release, "1")
	require.Equal(t, before, state())
}
