package deploy

import (
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

const cacheDir = "/var/cache/delay-scheduler"

// A quota or a LimitRange could reject a request for ephemeral storage.
func requireEmptyDir(t *testing.T, pod corev1.PodSpec, c corev1.Container, dir string) {
	t.Helper()
	require.Equal(t, &corev1.EmptyDirVolumeSource{}, volumeOf(t, pod, mountsOf(c)[dir]).EmptyDir)
	require.NotContains(t, c.Resources.Requests, corev1.ResourceEphemeralStorage)
	require.NotContains(t, c.Resources.Limits, corev1.ResourceEphemeralStorage)
}

func TestEveryDeploymentHasACache(t *testing.T) {
	pods := render(t, "delay-scheduler", "--set", "dlq.enabled=true").pods()
	pod := pods["delay-scheduler"].Spec
	requireEmptyDir(t, pod, pod.Containers[0], cacheDir)
	require.NotContains(t, mountsOf(pods[dlqPods].Spec.Containers[0]), cacheDir)

	pod = all(t).sidecar.Spec.Template.Spec
	sidecar, _ := schedulerOf(t, pod)
	requireEmptyDir(t, pod, sidecar, "/var/tmp")

	for path, dir := range map[string]string{
		"deploy/kubernetes/configmap.yaml":         cacheDir,
		"deploy/kubernetes/sidecar-configmap.yaml": "/var/tmp",
		"deploy/systemd/scheduler.yaml":            cacheDir,
		"deploy/scheduler.yaml":                    "/var/lib/delay-scheduler/cache",
	} {
		require.Regexp(t, `(?m)^ +cache_dir: `+dir+`\s`, file(t, path), path)
	}
	require.Contains(t, file(t, "deploy/systemd/delay-scheduler.service"), "\nCacheDirectory=delay-scheduler\n")
}

func TestCacheSizeSetsTheSize(t *testing.T) {
	pod := render(t, "delay-scheduler", "--set", "cacheSize=4Gi").pods()["delay-scheduler"].Spec
	require.Contains(t, pod.Containers[0].Env, corev1.EnvVar{Name: "SCHEDULER_MEMORY_CACHE_SIZE", Value: "4GiB"})
	requireEmptyDir(t, pod, pod.Containers[0], cacheDir)

	out, ok := helm(t, "template", chart, "--set", "cacheSize=4GB")
	require.False(t, ok)
	require.Contains(t, out, "cacheSize")
}

func TestChartMountsNoCacheThatIsOffOrTheUsersOwn(t *testing.T) {
	for _, values := range []string{
		"config.memory.cache_dir=",
		"config.memory.cache_dir=/mnt/ssd",
		"extraVolumes[0].name=ssd,extraVolumes[0].hostPath.path=/mnt/ssd,extraVolumeMounts[0].name=ssd,extraVolumeMounts[0].mountPath=" + cacheDir,
	} {
		for _, v := range render(t, "delay-scheduler", "--set", values).pods()["delay-scheduler"].Spec.Volumes {
			require.Nil(t, v.EmptyDir, values)
		}
	}
}
