package deploy

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

func TestDLQManifestsAgreeWithSchedulerConfig(t *testing.T) {
	s := all(t)
	for name, template := range map[string]corev1.PodTemplateSpec{"DLQ service": s.dlq.Spec.Template, "DLQ service with SQLite": s.dlqSQLite.Spec.Template} {
		t.Run(name, func(t *testing.T) {
			pod := template.Spec
			c, _ := schedulerOf(t, pod)
			e := load(t, s.config.Data["scheduler.yaml"], environment(t, c))
			require.Equal(t, []string{"dlq", "run", "-c", "/etc/delay-scheduler/scheduler.yaml"}, c.Args)
			require.Greater(t, time.Duration(*pod.TerminationGracePeriodSeconds)*time.Second, e.drain(t)+leaving)
			require.Equal(t, e.port(t), c.Ports[0].ContainerPort)
			require.Greater(t, c.Resources.Limits.Memory().Value(), int64(2*(80<<20+forDLQService)*9/10), "a replay may be made in the same container")
			mounts := mountsOf(c)
			require.Equal(t, s.config.Name, volumeOf(t, pod, mounts["/etc/delay-scheduler"]).ConfigMap.Name)
		})
	}
	c, _ := schedulerOf(t, s.dlqSQLite.Spec.Template.Spec)
	e := load(t, s.config.Data["scheduler.yaml"], environment(t, c))
	require.Equal(t, s.dlqSQLite.Spec.VolumeClaimTemplates[0].Name, mountsOf(c)[e.DeadLetters.DataDir], "the root cannot be written")
	require.EqualValues(t, 1, *s.dlqSQLite.Spec.Replicas)
}

func mountsOf(c corev1.Container) map[string]string {
	names := map[string]string{}
	for _, m := range c.VolumeMounts {
		names[m.MountPath] = m.Name
	}
	return names
}

func volumeOf(t *testing.T, pod corev1.PodSpec, name string) corev1.Volume {
	t.Helper()
	for _, v := range pod.Volumes {
		if v.Name == name {
			return v
		}
	}
	require.Fail(t, "no volume "+name)
	return corev1.Volume{}
}

func TestReplayCronJobMountsSameDatabaseAsDLQService(t *testing.T) {
	s := all(t)
	job := s.replay.Spec.JobTemplate.Spec.Template
	dlq, _ := schedulerOf(t, s.dlq.Spec.Template.Spec)
	replay, _ := schedulerOf(t, job.Spec)
	require.Equal(t, dlq.Env[0], replay.Env[0])
	path := filepath.Dir(dlq.Env[0].Value)
	require.Equal(t, volumeOf(t, s.dlq.Spec.Template.Spec, mountsOf(dlq)[path]), volumeOf(t, job.Spec, mountsOf(replay)[path]))
	require.Contains(t, replay.Args, "--yes", "nobody can be asked")

	sel, err := metav1.LabelSelectorAsSelector(&s.network.Spec.PodSelector)
	require.NoError(t, err)
	require.True(t, sel.Matches(labels.Set(job.Labels)))
	require.True(t, sel.Matches(labels.Set(s.dlq.Spec.Template.Labels)))
}

// The scheduler itself parses the CronJob's flags.
func TestReplayJobFlagsAreValid(t *testing.T) {
	replay, _ := schedulerOf(t, all(t).replay.Spec.JobTemplate.Spec.Template.Spec)
	help := scheduler(t, nil, append(replay.Args, "--help")...)
	require.Contains(t, help, "--precheck")
}
