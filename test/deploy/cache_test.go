package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

const (
	cacheDir = "/var/cache/delay-scheduler" // the chart's default
	initDir  = "/var/tmp"                   // what config init writes
)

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
	requireEmptyDir(t, pod, sidecar, initDir)

	for path, dir := range map[string]string{
		"deploy/kubernetes/configmap.yaml":         cacheDir,
		"deploy/kubernetes/sidecar-configmap.yaml": initDir,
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

func TestFileOfConfigInitHasACacheInTheChart(t *testing.T) {
	text := scheduler(t, nil, "config", "init", "--brokers", "kafka:9092", "--topic", "orders")
	values := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(values, []byte("config:"+strings.ReplaceAll("\n"+text, "\n", "\n  ")), 0o600))
	for _, set := range []string{"kind=Deployment", "kind=StatefulSet", "cacheSize=4Gi"} {
		r := render(t, "delay-scheduler", "-f", values, "--set", set)
		r.requireRunnable(t)
		pod := r.pods()["delay-scheduler"].Spec
		require.Equal(t, initDir, load(t, r.config(), environment(t, pod.Containers[0])).Memory.CacheDir, set)
		requireEmptyDir(t, pod, pod.Containers[0], initDir)
	}
}

func TestFileOfConfigInitHasACacheInEveryContainer(t *testing.T) {
	s := all(t)
	for _, pod := range []corev1.PodSpec{s.deployment.Spec.Template.Spec, s.stateful.Spec.Template.Spec} {
		requireEmptyDir(t, pod, pod.Containers[0], initDir)
	}
	require.Contains(t, file(t, "Dockerfile"), " --chown="+uid(t)+":"+uid(t)+" /out/data "+initDir+"\n")
	require.Contains(t, file(t, "deploy/compose.yaml"), " - cache:"+initDir+"\n")
	for _, page := range []string{"operations", "connecting"} {
		require.Regexp(t, "(?m)^docker run [^`]* -v "+initDir+" ", file(t, "docs/operate/"+page+".md"), page)
	}
}

func TestChartMountsItsVolumeAtCacheDir(t *testing.T) {
	const (
		dir   = "config.memory.cache_dir="
		env   = "extraEnv[0].name=SCHEDULER_MEMORY_CACHE_DIR,extraEnv[0]."
		mount = ",extraVolumes[0].name=ssd,extraVolumes[0].hostPath.path=/ssd,extraVolumeMounts[0].name=ssd,extraVolumeMounts[0].mountPath="
	)
	for name, c := range map[string]struct {
		set  string
		want []string
	}{
		"default":                     {"replicas=2", []string{initDir, cacheDir}},
		"another directory":           {dir + "/mnt/ssd/", []string{initDir, "/mnt/ssd"}},
		"relative":                    {dir + "./cache", []string{initDir, "/cache"}},
		"text that looks like YAML":   {dir + "/a: b #c", []string{initDir, "/a: b #c"}},
		"below that of config init":   {dir + "/var/tmp/cache", []string{initDir}},
		"the root":                    {dir + "/", nil},
		"off":                         {dir, nil},
		"removed":                     {dir + "null", nil},
		"only a size":                 {dir + ",cacheSize=4Gi", []string{initDir, cacheDir}},
		"variable":                    {env + "value=/mnt/ssd", []string{initDir, "/mnt/ssd"}},
		"variable and a size":         {dir + ",cacheSize=4Gi," + env + "value=/mnt/ssd", []string{initDir, "/mnt/ssd"}},
		"empty variable":              {env + "value=", []string{initDir, cacheDir}},
		"variable from a Secret":      {dir + "," + env + "valueFrom.secretKeyRef.name=a,extraEnv[0].valueFrom.secretKeyRef.key=b", []string{initDir, cacheDir}},
		"variable from another":       {env + "value=$(DIR)", []string{initDir, cacheDir}},
		"reference in the file":       {dir + "${DIR}", []string{initDir, cacheDir}},
		"at a mount":                  {dir + "/mnt/ssd" + mount + "/mnt/ssd/", nil},
		"at a mount, with a size":     {dir + "/mnt/ssd/,cacheSize=4Gi" + mount + "/mnt/ssd", nil},
		"below a mount":               {dir + "/mnt/ssd/cache" + mount + "/mnt/ssd", nil},
		"below a mount of the chart":  {dir + "/etc/delay-scheduler/cache", nil},
		"below a Secret":              {dir + "/run/secrets/http/cache", nil},
		"beside a mount":              {dir + "/mnt/ssd2" + mount + "/mnt/ssd", []string{initDir, "/mnt/ssd2"}},
		"above a mount":               {dir + "/mnt" + mount + "/mnt/ssd", []string{initDir, "/mnt"}},
		"own mount at the default":    {"replicas=2" + mount + cacheDir, nil},
		"own mount for config init":   {dir + initDir + mount + initDir, nil},
		"own mount for other purpose": {"replicas=2" + mount + initDir, []string{cacheDir}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pod := render(t, "delay-scheduler", "--set", c.set).pods()["delay-scheduler"].Spec
			var got []string
			for _, m := range pod.Containers[0].VolumeMounts {
				if volumeOf(t, pod, m.Name).EmptyDir != nil {
					got = append(got, m.MountPath)
				}
			}
			require.ElementsMatch(t, c.want, got)
			for _, v := range pod.Volumes {
				require.True(t, v.EmptyDir == nil || len(got) > 0, "%s is not mounted", v.Name)
			}
			variables := map[string]bool{}
			for _, e := range pod.Containers[0].Env {
				require.NotContains(t, variables, e.Name, "server-side apply refuses a name that is given twice")
				variables[e.Name] = true
			}
		})
	}
}

func TestCacheSizeKeepsTheDirectory(t *testing.T) {
	for set, want := range map[string]string{"/mnt/ssd": "/mnt/ssd", "": cacheDir} {
		r := render(t, "delay-scheduler", "--set", "cacheSize=4Gi,config.memory.cache_dir="+set)
		require.Equal(t, want, load(t, r.config(), environment(t, r.pods()["delay-scheduler"].Spec.Containers[0])).Memory.CacheDir)
	}
}
