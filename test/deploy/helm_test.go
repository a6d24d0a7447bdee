package deploy

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
)

const chart = root + "/deploy/helm"

var findHelm = sync.OnceValues(func() ([]byte, error) {
	cmd := exec.Command("./helm.sh")
	cmd.Stderr = os.Stderr
	return cmd.Output()
})

// helm runs a command with the sources that the chart requires. Its own values override them.
func helm(t *testing.T, args ...string) (out string, ok bool) {
	t.Helper()
	return plainHelm(t, slices.Insert(args, 1, "-f", "testdata/values/sources.yaml")...)
}

// plainHelm returns the standard output, or the standard error if the command failed.
func plainHelm(t *testing.T, args ...string) (out string, ok bool) {
	t.Helper()
	path, err := findHelm()
	require.NoError(t, err, "install helm")
	var stdout, stderr bytes.Buffer
	cmd := exec.Command(strings.TrimSpace(string(path)), args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if cmd.Run() != nil {
		return stdout.String() + stderr.String(), false
	}
	return stdout.String(), true
}

// podMonitor is the part of the Prometheus Operator's type that the chart uses.
type podMonitor struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`

	Spec struct {
		Selector  metav1.LabelSelector `json:"selector"`
		Endpoints []struct {
			Port          string         `json:"port"`
			Scheme        string         `json:"scheme"`
			TLSConfig     map[string]any `json:"tlsConfig"`
			Authorization struct {
				Credentials corev1.SecretKeySelector `json:"credentials"`
			} `json:"authorization"`
		} `json:"podMetricsEndpoints"`
	} `json:"spec"`
}

// release is the objects of a rendered chart.
type release []metav1.Object

// render lints the chart and decodes its objects strictly.
func render(t *testing.T, name string, flags ...string) (r release) {
	t.Helper()
	out, ok := helm(t, append([]string{"lint", "--strict", chart}, flags...)...)
	require.True(t, ok, out)
	out, ok = helm(t, append([]string{"template", name, chart}, flags...)...)
	require.True(t, ok, out)
	for _, text := range regexp.MustCompile(`(?m)^---$`).Split(out, -1)[1:] {
		object := map[string]metav1.Object{
			"v1 ConfigMap": &corev1.ConfigMap{}, "v1 Secret": &corev1.Secret{}, "v1 Service": &corev1.Service{},
			"v1 ServiceAccount": &corev1.ServiceAccount{}, "apps/v1 Deployment": &appsv1.Deployment{},
			"apps/v1 StatefulSet": &appsv1.StatefulSet{}, "batch/v1 CronJob": &batchv1.CronJob{},
			"batch/v1 Job":                           &batchv1.Job{},
			"policy/v1 PodDisruptionBudget":          &policyv1.PodDisruptionBudget{},
			"networking.k8s.io/v1 NetworkPolicy":     &networkingv1.NetworkPolicy{},
			"networking.k8s.io/v1 Ingress":           &networkingv1.Ingress{},
			"autoscaling/v2 HorizontalPodAutoscaler": &autoscalingv2.HorizontalPodAutoscaler{},
			"monitoring.coreos.com/v1 PodMonitor":    &podMonitor{},
		}[kindOf(t, []byte(text))]
		require.NotNil(t, object, text)
		decodeInto(t, []byte(text), object)
		require.Empty(t, validation.IsDNS1123Label(object.GetName()), text)
		r = append(r, object)
	}
	return r
}

func withValues(t *testing.T, name string) release {
	t.Helper()
	return render(t, "delay-scheduler", "-f", "testdata/values/"+name+".yaml")
}

func objects[T any](r release) (found []*T) {
	for _, object := range r {
		if o, ok := any(object).(*T); ok {
			found = append(found, o)
		}
	}
	return found
}

// pods returns the pod templates by the name of their workload.
func (r release) pods() map[string]corev1.PodTemplateSpec {
	pods := map[string]corev1.PodTemplateSpec{}
	for _, object := range r {
		switch o := object.(type) {
		case *appsv1.Deployment:
			pods[o.Name] = o.Spec.Template
		case *appsv1.StatefulSet:
			pods[o.Name] = o.Spec.Template
		case *batchv1.Job:
			pods[o.Name[:strings.LastIndex(o.Name, "-")]] = o.Spec.Template // Strip the checksum from the Job's name.
		case *batchv1.CronJob:
			pods[o.Name] = o.Spec.JobTemplate.Spec.Template
		}
	}
	return pods
}

func (r release) config() string { return objects[corev1.ConfigMap](r)[0].Data["scheduler.yaml"] }

// requireRunnable checks that the scheduler can load each pod's configuration.
func (r release) requireRunnable(t *testing.T) {
	t.Helper()
	require.NotEmpty(t, r.pods())
	for name, pod := range r.pods() {
		c, _ := schedulerOf(t, pod.Spec)
		require.Equal(t, name, pod.Labels["app.kubernetes.io/name"])
		env := environment(t, c)
		for _, path := range secretFile.FindAllString(r.config()+strings.Join(env, " "), -1) {
			require.NotNil(t, volumeOf(t, pod.Spec, mountsOf(c)[filepath.Dir(path)]).Secret, path)
		}
		e := load(t, r.config(), env)
		if pod.Spec.RestartPolicy == corev1.RestartPolicyNever {
			continue
		}
		require.NotEmpty(t, e.HTTP.TokenFile)
		require.Equal(t, e.port(t), c.Ports[0].ContainerPort)
		require.Greater(t, time.Duration(*pod.Spec.TerminationGracePeriodSeconds)*time.Second, e.drain(t)+leaving)
		if c.Args[0] == "run" {
			requireRoom(t, e, c.Resources.Limits.Memory().Value())
		}
	}
}

func TestPlainManifestsMatchChart(t *testing.T) {
	dir := t.TempDir()
	out, err := exec.Command(chart+"/manifests.sh", dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	committed, err := filepath.Glob(filepath.Join(root, manifests, "*.yaml"))
	require.NoError(t, err)
	for _, path := range committed {
		if name := filepath.Base(path); !strings.HasPrefix(name, "sidecar") {
			want, err := os.ReadFile(filepath.Join(dir, name))
			require.NoError(t, err)
			require.Equal(t, string(want), file(t, filepath.Join(manifests, name)), "%s is stale: run deploy/helm/manifests.sh", name)
		}
	}
}

func TestChartGeneratesDifferentHTTPTokenForEachInstall(t *testing.T) {
	a, b := render(t, "payments"), render(t, strings.Repeat("x", 53), "--set", "dlq.enabled=true")
	a.requireRunnable(t)
	secret := objects[corev1.Secret](a)[0]
	require.GreaterOrEqual(t, len(secret.Data["token"]), 32)
	require.NotEqual(t, secret.Data, objects[corev1.Secret](b)[0].Data)
	require.Equal(t, secret.Name, volumeOf(t, a.pods()["payments-delay-scheduler"].Spec, "secret-http").Secret.SecretName)
	require.Len(t, b.pods(), 2, "a long name keeps its suffix")
}

func TestChartWithSQLiteUsesStatefulSetsAndGroupInstanceIDs(t *testing.T) {
	r := withValues(t, "sqlite")
	r.requireRunnable(t)
	require.Len(t, objects[appsv1.StatefulSet](r), 2)
	require.Empty(t, objects[appsv1.Deployment](r))
	e := load(t, r.config(), environment(t, r.pods()["delay-scheduler"].Spec.Containers[0]))
	require.Equal(t, "delay-scheduler-0", e.Group.InstanceID)
	require.Equal(t, "55s", e.Group.SessionTimeout, "the chart's default must not override it")
}

func TestChartRendersPostgreSQLAndAutoscaling(t *testing.T) {
	r := withValues(t, "postgres")
	r.requireRunnable(t)
	require.Len(t, r.pods(), 3)
	for _, pod := range r.pods() {
		require.Equal(t, "incidents", volumeOf(t, pod.Spec, "secret-incidents").Secret.SecretName)
	}
	for _, d := range objects[appsv1.Deployment](r) {
		require.Equal(t, d.Name == objects[autoscalingv2.HorizontalPodAutoscaler](r)[0].Spec.ScaleTargetRef.Name, d.Spec.Replicas == nil)
	}
	require.NotEqual(t, render(t, "delay-scheduler").pods()["delay-scheduler"].Annotations, r.pods()["delay-scheduler"].Annotations,
		"another configuration restarts the pods")
}

func TestSecuredChartProbesOverHTTPSAndScrapesWithToken(t *testing.T) {
	r := withValues(t, "secured")
	r.requireRunnable(t)
	require.Empty(t, objects[corev1.Secret](r))
	for _, pod := range r.pods() {
		c := pod.Spec.Containers[0]
		for _, p := range []*corev1.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
			require.Equal(t, corev1.URISchemeHTTPS, p.HTTPGet.Scheme)
		}
		require.False(t, load(t, r.config(), environment(t, c)).HTTP.PublicMetrics)
		require.NotContains(t, pod.Annotations, "prometheus.io/scrape")
	}
	endpoint := objects[podMonitor](r)[0].Spec.Endpoints[0]
	require.Equal(t, "https own-token", endpoint.Scheme+" "+endpoint.Authorization.Credentials.Name)
}

func TestChartGivesEveryPodTheServiceAccountWithIAMRole(t *testing.T) {
	r := withValues(t, "cloud")
	r.requireRunnable(t)
	account := objects[corev1.ServiceAccount](r)[0]
	require.Contains(t, account.Annotations, "eks.amazonaws.com/role-arn")
	for _, pod := range r.pods() {
		require.Equal(t, account.Name, pod.Spec.ServiceAccountName)
		require.Contains(t, environment(t, pod.Spec.Containers[0]), "AWS_REGION=eu-west-1")
		require.NotNil(t, volumeOf(t, pod.Spec, mountsOf(pod.Spec.Containers[0])["/run/identity"]).Projected)
		require.Len(t, pod.Spec.Tolerations, 1)
		require.Nil(t, pod.Spec.SecurityContext.RunAsUser)
	}
}

func TestChartKeepsStringsThatLookLikeYAMLOrTemplatesVerbatim(t *testing.T) {
	const note = "a: b\n---\n{{ fail }} # c"
	r := withValues(t, "text")
	r.requireRunnable(t)
	require.Equal(t, "007", load(t, r.config(), nil).Group.ID)
	require.Contains(t, r.config(), "{{ .Release.Name }}")
	job := r.pods()["no-replay"]
	require.Equal(t, note, job.Annotations["note"])
	require.Contains(t, job.Spec.Containers[0].Args, note)
	require.Contains(t, environment(t, job.Spec.Containers[0]), "NOTE="+note)
	require.Equal(t, "null", job.Spec.ServiceAccountName)
}

func TestChartRejectsInvalidValues(t *testing.T) {
	for set, want := range map[string]string{
		"replicaCount=3": "replicaCount",
		"kind=DaemonSet": "StatefulSet",
		"kind=StatefulSet,autoscaling.enabled=true": "needs kind Deployment",
		"dlq.enabled=true,dlq.replicas=2":           "needs dlq.postgresSecret",
		"replay.enabled=true":                       "needs dlq.postgresSecret",
		"replay.enabled=true,dlq.postgresSecret=db": "replay.args is empty",
		"config.dead_letters.enabled=true":          "needs dlq.postgresSecret",
		"config.group.instance_id=a":                "set kind to StatefulSet",
		`config.http\.token=a`:                      "token.existingSecret",
		"topics.create[0].partitions=3":             "name",
		"topics.create[0].name=a b":                 "pattern",
		"secrets.http=a":                            "choose another name",
	} {
		out, ok := helm(t, "template", chart, "--set", set)
		require.False(t, ok, set)
		require.Contains(t, out, want, set)
	}
}

func TestHelmValuesInReadmeRenderRunnableManifests(t *testing.T) {
	examples := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(file(t, manifests+"/README.md"), -1)
	require.NotEmpty(t, examples)
	for _, example := range examples {
		values := filepath.Join(t.TempDir(), "values.yaml")
		require.NoError(t, os.WriteFile(values, []byte(example[1]), 0o600))
		render(t, "delay-scheduler", "-f", values).requireRunnable(t)
	}
}
