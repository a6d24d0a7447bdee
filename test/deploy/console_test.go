package deploy

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	schedulers = "delay-scheduler"
	dlqPods    = "delay-scheduler-desk"
	console    = "delay-scheduler-console"
)

func named[T any](t *testing.T, r release, name string) *T {
	t.Helper()
	found := objects[T](slices.DeleteFunc(slices.Clone(r), func(o metav1.Object) bool { return o.GetName() != name }))
	require.Len(t, found, 1, name)
	return found[0]
}

func (r release) effective(t *testing.T, workload string) effective {
	t.Helper()
	return load(t, r.config(), environment(t, r.pods()[workload].Spec.Containers[0]))
}

func TestConsoleServicePrefersDLQPods(t *testing.T) {
	for set, want := range map[string]struct{ workload, server string }{
		"networkPolicy.enabled=true":      {schedulers, ""},
		"dlq.enabled=true":                {dlqPods, "http://" + console + ":8080"},
		"dlq.enabled=true,dlq.replicas=0": {schedulers, ""},
		"dlq.enabled=true,dlq.postgresSecret=db,config.dead_letters.enabled=true": {dlqPods, ""},
	} {
		r := render(t, schedulers, "--set", set)
		service := named[corev1.Service](t, r, console)
		require.Equal(t, r.pods()[want.workload].Labels, service.Spec.Selector, set)
		require.True(t, service.Spec.PublishNotReadyAddresses, "the console must explain a broker outage")
		require.Equal(t, want.server, r.effective(t, schedulers).DeadLetters.Server, set)
		require.Empty(t, objects[networkingv1.Ingress](r), set)
		require.LessOrEqual(t, len(objects[networkingv1.NetworkPolicy](r)), 1, "a rule without peers allows everybody")
	}
	require.Equal(t, "https://"+console+":8080", withValues(t, "secured").effective(t, schedulers).DeadLetters.Server)
}

func TestIngressRoutesOnlyTheConsole(t *testing.T) {
	r := withValues(t, "ingress")
	r.requireRunnable(t)
	e, ingress := r.effective(t, dlqPods), named[networkingv1.Ingress](t, r, console)
	require.Empty(t, e.DeadLetters.Server)
	require.Equal(t, "/tools/scheduler", e.Console.Prefix)
	require.Equal(t, "nginx", *ingress.Spec.IngressClassName)
	require.Contains(t, ingress.Annotations, "cert-manager.io/cluster-issuer")
	require.Equal(t, []networkingv1.IngressTLS{{Hosts: e.Console.Hosts, SecretName: "ops-tls"}}, ingress.Spec.TLS)
	require.Len(t, ingress.Spec.Rules, 2)
	for i, rule := range ingress.Spec.Rules {
		require.Equal(t, e.Console.Hosts[i], rule.Host)
		var paths []string
		for _, p := range rule.HTTP.Paths {
			paths = append(paths, string(*p.PathType)+" "+p.Path)
			require.Equal(t, console+":http", p.Backend.Service.Name+":"+p.Backend.Service.Port.Name)
		}
		require.Equal(t, []string{"Exact /tools/scheduler/", "Prefix /tools/scheduler/ui"}, paths)
	}

	policy := named[networkingv1.NetworkPolicy](t, r, console).Spec
	require.Equal(t, r.pods()[dlqPods].Labels, policy.PodSelector.MatchLabels)
	require.Equal(t, r.pods()[schedulers].Labels, policy.Ingress[0].From[0].PodSelector.MatchLabels)
	require.Equal(t, "ingress-nginx", policy.Ingress[0].From[1].NamespaceSelector.MatchLabels["kubernetes.io/metadata.name"])
	egress := named[networkingv1.NetworkPolicy](t, r, schedulers).Spec.Egress
	require.Equal(t, r.pods()[dlqPods].Labels, egress[len(egress)-1].To[0].PodSelector.MatchLabels)
	require.Equal(t, e.port(t), egress[len(egress)-1].Ports[0].Port.IntVal)

	require.NotEmpty(t, e.HTTP.ReadTokenFile)
	require.Equal(t, "viewers", volumeOf(t, r.pods()[dlqPods].Spec, "secret-http-read").Secret.SecretName)
	require.Equal(t, "viewers", objects[podMonitor](r)[0].Spec.Endpoints[0].Authorization.Credentials.Name)

	notes, ok := helm(t, "install", schedulers, chart, "--dry-run=client", "-f", "testdata/values/ingress.yaml")
	require.True(t, ok, notes)
	require.Contains(t, notes, "The console is at https://ops.example.com/tools/scheduler/ui/\n")
}

func TestHelmChartRejectsInvalidOrUnprotectedIngress(t *testing.T) {
	const host = "ingress.hosts={ops.example.com},"
	for set, want := range map[string]string{
		"ingress.path=/ops":                                 "ingress.hosts is empty",
		"ingress.hosts={https://ops.example.com}":           "pattern",
		host + "ingress.path=ops":                           "pattern",
		host + "ingress.path=/a,config.console.prefix=/b":   "remove one of them",
		host + "config.console.enabled=false":               "config.console.enabled is false",
		host + "networkPolicy.enabled=true":                 "networkPolicy.console is empty",
		host + "config.http.read_token=a":                   "token.readSecret",
		host + "extraEnv[0].name=SCHEDULER_HTTP_TOKEN_FILE": "needs a token or a trusted proxy",
	} {
		out, ok := helm(t, "template", chart, "--set", "ingress.enabled=true,"+set)
		require.False(t, ok, set)
		require.Contains(t, out, want, set)
	}
}

func TestConsoleServicePolicyAndIngressAllPointToDLQPods(t *testing.T) {
	service := decode[corev1.Service](t, "console-service.yaml", "v1 Service")
	policy := decode[networkingv1.NetworkPolicy](t, "console-networkpolicy.yaml", "networking.k8s.io/v1 NetworkPolicy")
	ingress := decode[networkingv1.Ingress](t, "console-ingress.yaml", "networking.k8s.io/v1 Ingress")
	require.Equal(t, all(t).dlq.Spec.Template.Labels, service.Spec.Selector)
	require.Equal(t, service.Spec.Selector, policy.Spec.PodSelector.MatchLabels)
	require.Equal(t, service.Name, ingress.Spec.Rules[0].HTTP.Paths[0].Backend.Service.Name)
}

// "helm upgrade --reuse-values" renders the templates with the released chart's defaults, which lack the new values.
func TestHelmChartRendersWithValuesOfPreviousChartVersion(t *testing.T) {
	r := render(t, schedulers, "--set", "service=null,ingress=null,token.readSecret=null,networkPolicy.console=null",
		"--set", "dlq.enabled=true,networkPolicy.enabled=true")
	require.Equal(t, corev1.ServiceTypeClusterIP, named[corev1.Service](t, r, console).Spec.Type)
	// Kubernetes refuses a change of these, in an upgrade and in a rollback.
	require.Equal(t, map[string]string{"app.kubernetes.io/name": schedulers}, named[appsv1.Deployment](t, r, schedulers).Spec.Selector.MatchLabels)
	set := named[appsv1.StatefulSet](t, r, dlqPods).Spec
	require.Equal(t, map[string]string{"app.kubernetes.io/name": dlqPods}, set.Selector.MatchLabels)
	require.Equal(t, dlqPods, set.ServiceName)
	for _, name := range []string{schedulers, dlqPods} {
		require.Equal(t, corev1.ClusterIPNone, named[corev1.Service](t, r, name).Spec.ClusterIP)
	}
}
