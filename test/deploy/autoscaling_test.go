package deploy

import (
	"regexp"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/require"
)

// adapterQuery returns what prometheus-adapter asks for an autoscaler in a namespace, by the rule in a manifest's comment.
func adapterQuery(t *testing.T, path, namespace string) string {
	t.Helper()
	text := file(t, path)
	require.Contains(t, text, "resources: {overrides: {namespace: {resource: namespace}}}", "it makes the adapter match that label")
	rule := regexp.MustCompile(`metricsQuery: '(.*)'`).FindStringSubmatch(text)
	require.NotNil(t, rule, path)
	parsed, err := template.New(path).Delims("<<", ">>").Parse(rule[1])
	require.NoError(t, err)
	var query strings.Builder
	require.NoError(t, parsed.Execute(&query, struct{ LabelMatchers string }{selector(map[string]string{"namespace": namespace})}))
	return query.String()
}

func TestAutoscalingQueriesIgnoreOtherNamespaces(t *testing.T) {
	var r ruleTest
	for _, pod := range []struct{ labels, index string }{
		{`namespace="orders",pod="a"`, "700"},
		{`namespace="orders",pod="b"`, "800"},
		{`namespace="billing",pod="a"`, "0"},
		{`namespace="billing",pod="b"`, "0"},
		{`namespace="mail",pod="a"`, "0"},
		{`namespace="mail",pod="b"`, "0"},
	} {
		r.series("delay_scheduler_budget_index_bytes", pod.index, pod.labels)
		r.series("delay_scheduler_budget_limit_bytes", "1000", pod.labels)
	}
	keda := regexp.MustCompile(`(?m)^ +query: (.*)$`).FindStringSubmatch(file(t, "docs/operate/memory.md"))
	require.NotNil(t, keda)

	r.expect(0, keda[1]+" == 75", true)
	for _, path := range []string{"deploy/helm/templates/hpa.yaml", "deploy/kubernetes/hpa.yaml"} {
		r.expect(0, adapterQuery(t, path, "orders")+" == 75", true)
		r.expect(0, adapterQuery(t, path, "mail")+" == 0", true)
	}
	r.run(t)
}
