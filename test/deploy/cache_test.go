package deploy

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestCacheSizeGivesOnlySchedulersAnEmptyDir(t *testing.T) {
	const dir = "/var/cache/delay-scheduler"
	pods := render(t, "delay-scheduler", "--set", "cacheSize=4Gi,dlq.enabled=true").pods()

	pod := pods["delay-scheduler"].Spec
	c := pod.Containers[0]
	require.Contains(t, c.Env, corev1.EnvVar{Name: "SCHEDULER_MEMORY_CACHE_DIR", Value: dir})
	require.Contains(t, c.Env, corev1.EnvVar{Name: "SCHEDULER_MEMORY_CACHE_SIZE", Value: "4GiB"})
	require.NotNil(t, volumeOf(t, pod, mountsOf(c)[dir]).EmptyDir)
	require.Equal(t, "4Gi", c.Resources.Requests.StorageEphemeral().String())
	require.Equal(t, "512Mi", c.Resources.Requests.Memory().String())
	require.NotContains(t, mountsOf(pods[dlqPods].Spec.Containers[0]), dir)

	out, ok := helm(t, "template", chart, "--set", "cacheSize=4GB")
	require.False(t, ok)
	require.Contains(t, out, "cacheSize")
}
