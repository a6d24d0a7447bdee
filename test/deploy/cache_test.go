package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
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
	require.NotContains(t, c.Resources.Limits, corev1.ResourceEphemeralStorage)
	require.Nil(t, volumeOf(t, pod, mountsOf(c)[dir]).EmptyDir.SizeLimit, "the kubelet does not count unlinked files")
	require.Equal(t, "512Mi", c.Resources.Requests.Memory().String())
	require.NotContains(t, mountsOf(pods[dlqPods].Spec.Containers[0]), dir)

	out, ok := helm(t, "template", chart, "--set", "cacheSize=4GB")
	require.False(t, ok)
	require.Contains(t, out, "cacheSize")
}

// storageAdvice returns the lines of YAML about ephemeral storage that a file has in comments.
func storageAdvice(t *testing.T, path string) (lines []byte) {
	t.Helper()
	for _, m := range regexp.MustCompile(`# {3}(\w+: \{.*ephemeral-storage.*\n)`).FindAllStringSubmatch(file(t, path), -1) {
		lines = append(lines, m[1]...)
	}
	require.NotEmpty(t, lines, path)
	return lines
}

// A LimitRange fills in only a missing limit, and the API server rejects a request above the limit.
func TestAdvisedStorageLimitCoversTheCache(t *testing.T) {
	values := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(values, storageAdvice(t, "deploy/helm/values.yaml"), 0o600))
	pod := render(t, "delay-scheduler", "--set", "cacheSize=4Gi", "-f", values).pods()["delay-scheduler"].Spec

	sidecar, _ := schedulerOf(t, all(t).sidecar.Spec.Template.Spec)
	require.NotContains(t, sidecar.Resources.Limits, corev1.ResourceEphemeralStorage, "it would be the whole pod's limit")
	var advised corev1.ResourceRequirements
	require.NoError(t, yaml.UnmarshalStrict(storageAdvice(t, "deploy/kubernetes/sidecar.yaml"), &advised))
	require.Equal(t, sidecar.Resources.Limits.Memory().Value(), advised.Limits.Memory().Value())
	require.NotContains(t, file(t, "deploy/kubernetes/sidecar.yaml"), "sizeLimit:")

	for _, r := range []corev1.ResourceRequirements{pod.Containers[0].Resources, advised} {
		require.Equal(t, "4Gi", r.Requests.StorageEphemeral().String())
		require.Greater(t, r.Limits.StorageEphemeral().Value(), r.Requests.StorageEphemeral().Value())
		require.Contains(t, r.Limits, corev1.ResourceMemory)
	}
}
