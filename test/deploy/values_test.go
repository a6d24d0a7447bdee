package deploy

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func valuesFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "values.yaml")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func parseValues(t *testing.T, text string) (values map[string]any) {
	t.Helper()
	require.NoError(t, yaml.Unmarshal([]byte(text), &values))
	return values
}

var generatedToken = regexp.MustCompile(`(?m)^  token: ".*"$`)

// rendered returns the chart's objects as text, or Helm's error.
func rendered(t *testing.T, values map[string]any) string {
	t.Helper()
	text, err := json.Marshal(values)
	require.NoError(t, err)
	out, _ := plainHelm(t, "template", chart, "-f", valuesFile(t, string(text)))
	return generatedToken.ReplaceAllString(out, "")
}

// keysOf returns the path of every key in a map.
func keysOf(values map[string]any) (paths [][]string) {
	for key, value := range values {
		paths = append(paths, []string{key})
		if inner, ok := value.(map[string]any); ok {
			for _, path := range keysOf(inner) {
				paths = append(paths, slices.Concat([]string{key}, path))
			}
		}
	}
	return paths
}

// parentOf returns the map that has the last key of path, and creates it if necessary.
func parentOf(values map[string]any, path []string) map[string]any {
	for _, key := range path[:len(path)-1] {
		if values[key] == nil {
			values[key] = map[string]any{}
		}
		values = values[key].(map[string]any)
	}
	return values
}

// everything turns on each template, so that each value is used.
const everything = `
extraEnv: [{name: SCHEDULER_TOPIC, value: orders}]
topics: {create: [{name: orders}]}
ingress: {enabled: true, hosts: [ops.example.com]}
metrics: {podMonitor: {enabled: true}}
dlq: {enabled: true}
networkPolicy: {enabled: true, console: [{podSelector: {}}]}
serviceAccount: {create: true}
`

func TestF177EmptyKeyMeansItsDefault(t *testing.T) {
	const others = `
extraEnv: [{name: SCHEDULER_TOPIC, value: orders}]
autoscaling: {enabled: true}
dlq: {enabled: true, postgresSecret: incidents}
replay: {enabled: true, args: [orders-dlq]}
`
	passedOn := []string{"config", "resources", "podSecurityContext"}
	// These keys have no default in values.yaml.
	paths := [][]string{{"global"}, {"enabled"}, {"podLabels", "team"}, {"secrets", "kafka"}, {"ingress", "annotations", "a"}, {"config", "console"}}
	paths = append(paths, keysOf(parseValues(t, file(t, "deploy/helm/values.yaml")))...)
	require.Greater(t, len(paths), 100)

	for _, path := range paths {
		base := everything
		if path[0] == "autoscaling" || path[0] == "replay" {
			base = others
		}
		t.Run(strings.Join(path, "."), func(t *testing.T) {
			t.Parallel()
			values, key := parseValues(t, base), path[len(path)-1]
			parent := parentOf(values, path)
			parent[key] = nil
			withEmptyKey := rendered(t, values)
			isRemoved := slices.ContainsFunc(path[:len(path)-1], func(k string) bool { return slices.Contains(passedOn, k) })
			if isRemoved {
				require.Contains(t, withEmptyKey, "\nkind: Deployment\n")
				require.NotContains(t, withEmptyKey, key+": null")
				return
			}
			delete(parent, key)
			require.Equal(t, rendered(t, values), withEmptyKey)
		})
	}
	for _, base := range []string{everything, others} {
		require.Contains(t, rendered(t, parseValues(t, base)), "\nkind: Deployment\n", "equal errors would prove nothing")
	}
}

func TestF177EmptyKeyInListItemIsHarmless(t *testing.T) {
	const empty = `
topics: {create: [{name: orders, partitions: , replication: , groups: , ladder: , maxDelay: , pause: }]}
extraEnv: [{name: EMPTY, value: }]
`
	r := render(t, schedulers, "-f", valuesFile(t, empty))
	r.requireRunnable(t)
	args := r.pods()[schedulers+"-topics"].Spec.Containers[0].Args
	require.Equal(t, "--topic=orders", args[len(args)-1])
}

func TestChartsCopyOfItsDefaultsIsUsedAndUpToDate(t *testing.T) {
	require.Equal(t, parseValues(t, file(t, "deploy/helm/values.yaml")), parseValues(t, file(t, "deploy/helm/defaults.yaml")), "run deploy/helm/manifests.sh")
	templates, err := filepath.Glob(chart + "/templates/[^_]*")
	require.NoError(t, err)
	require.NotEmpty(t, templates)
	for _, path := range templates {
		text := file(t, "deploy/helm/templates/"+filepath.Base(path))
		require.True(t, strings.HasPrefix(text, `{{- include "delay-scheduler.defaults" . -}}`), path)
	}
}

func TestChartRefusesValuesWithoutSources(t *testing.T) {
	for _, values := range []string{"{}", "config:", "config: {sources: }", "config: {sources: []}", "topics: {create: [{name: orders}]}"} {
		out, ok := plainHelm(t, "template", chart, "-f", valuesFile(t, values))
		require.False(t, ok, values)
		require.Contains(t, out, "keep its config.group.id", values)
	}
	refusal, _ := plainHelm(t, "template", chart)
	pasted := regexp.MustCompile(`sources: \[.*`).FindString(refusal)
	own, _ := exec.Command(program, "config", "validate", "-c", "").CombinedOutput()
	require.Contains(t, string(own), pasted+"\n", "the chart and the program name the same patterns")

	e := load(t, render(t, schedulers, "-f", valuesFile(t, "config:\n  "+pasted)).config(), nil)
	require.Equal(t, []string{"*-delay"}, e.Sources[0].Topics)
	require.NotNil(t, e.Sources[1].Retry)
}

// An upgrade replaces a configuration that nobody has edited. Any source in it would change what that installation reads.
func TestPackagedConfigChoosesNoSources(t *testing.T) {
	require.NotContains(t, parseValues(t, file(t, "deploy/systemd/scheduler.yaml")), "sources")
	refusal, err := exec.Command(program, "config", "validate", "-c", "").CombinedOutput()
	require.Error(t, err)
	awaited := regexp.MustCompile(`\*"(.+)"\*\)`).FindStringSubmatch(file(t, "deploy/package/postinst"))[1]
	require.Contains(t, string(refusal), awaited, "postinst would restart the service")
}
