package deploy

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"delay-scheduler/internal/testing/testdocs"
)

func TestTopicCreationJobGetsFlagsFromHelmValues(t *testing.T) {
	const name, common = "delay-scheduler-topics", "topics create -c /etc/delay-scheduler/scheduler.yaml --yes --allow-drift "
	r := withValues(t, "topics")
	r.requireRunnable(t)
	pod := r.pods()[name].Spec
	require.Len(t, pod.InitContainers, 1)
	first, last := pod.InitContainers[0], pod.Containers[0]
	require.Equal(t, common+"--topic=007 --partitions=1000000 --replication=3 --consumer-group=billing --consumer-group=a: b --ladder=30s --ladder=5m --max-delay=7d --pause",
		strings.Join(first.Args, " "))
	require.Equal(t, common+"--topic=refunds", strings.Join(last.Args, " "))
	for _, c := range []corev1.Container{first, last} {
		scheduler(t, nil, append(c.Args, "--help")...) // fails on an unknown flag
		require.Equal(t, []corev1.EnvVar{{Name: "TZ", Value: "UTC"}, {Name: "SCHEDULER_KAFKA_CLIENT_ID", Value: "admin"}}, c.Env)
		require.Contains(t, mountsOf(c), "/run/secrets/kafka-ca")
	}
	require.Contains(t, environment(t, r.pods()["delay-scheduler"].Spec.Containers[0]), "SCHEDULER_KAFKA_CLIENT_ID=service")
	require.Contains(t, objects[networkingv1.NetworkPolicy](r)[0].Spec.PodSelector.MatchExpressions[0].Values, name)
}

// A consumer's retry names its group, and waits while that group's topic is missing.
func TestFirstValuesCreateRedeliveryTopic(t *testing.T) {
	const readme = root + "/deploy/kubernetes/README.md"
	for _, values := range []string{valuesFile(t, testdocs.Code(t, readme, "tag: VERSION}")), chart + "/manifests-values.yaml"} {
		r := render(t, "delay-scheduler", "-f", values)
		_, flags, _ := strings.Cut(strings.Join(r.pods()["delay-scheduler-topics"].Spec.Containers[0].Args, " "), "--allow-drift")

		// "topics export" lists what "topics create" makes on an empty cluster.
		topics, _ := said(t, nil, append([]string{"topics", "export", "-c", valuesFile(t, r.config())}, strings.Fields(flags)...)...)
		require.Regexp(t, `--create .*--topic=orders-billing-redelivery `, topics, values)
		require.Contains(t, strings.Join(strings.Fields(r.config()), " "), "steps: - 2s - 30s - 5m - 30m - 2h", values)
	}
}

func TestTopicCreationJobRerunsOnlyAfterChange(t *testing.T) {
	job := func(set string) string {
		return objects[batchv1.Job](render(t, strings.Repeat("x", 53), "--set", "topics.create[0].name=orders,"+set))[0].Name
	}
	first := job("replicas=2")
	require.Equal(t, first, job("replicas=3"))
	for _, set := range []string{"config.sources[0].topics=orders-later", "image.tag=v2", "topics.create[1].name=refunds"} {
		require.NotEqual(t, first, job(set), set)
	}
	require.Empty(t, objects[batchv1.Job](render(t, "old", "--set", "topics=null")), "the values of an earlier release")
}
