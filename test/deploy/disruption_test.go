package deploy

import (
	"testing"

	"github.com/stretchr/testify/require"
	policyv1 "k8s.io/api/policy/v1"
)

// Kubernetes before 1.27 drops or rejects a PodDisruptionBudget's unhealthyPodEvictionPolicy.
func TestChartOmitsPodEvictionPolicyOnOldKubernetes(t *testing.T) {
	for version, want := range map[string]*policyv1.UnhealthyPodEvictionPolicyType{
		"1.26.15": nil, "1.27.0-eks-1a2b3c": new(policyv1.AlwaysAllow), "1.34.3": new(policyv1.AlwaysAllow),
	} {
		budget := objects[policyv1.PodDisruptionBudget](render(t, "delay-scheduler", "--kube-version", version))[0]
		require.Equal(t, want, budget.Spec.UnhealthyPodEvictionPolicy, version)
	}
}
