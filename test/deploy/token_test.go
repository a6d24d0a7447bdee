package deploy

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

func TestEveryWorkloadReadsHTTPTokenFromKubernetesSecret(t *testing.T) {
	s := all(t)
	for _, template := range []corev1.PodTemplateSpec{
		s.deployment.Spec.Template, s.sidecar.Spec.Template, s.stateful.Spec.Template, s.dlq.Spec.Template, s.dlqSQLite.Spec.Template,
	} {
		c, _ := schedulerOf(t, template.Spec)
		require.Contains(t, environment(t, c), "SCHEDULER_HTTP_TOKEN_FILE=/run/secrets/http/token")
		require.Contains(t, environment(t, c), "SCHEDULER_HTTP_PUBLIC_METRICS=true")
		require.NotNil(t, volumeOf(t, template.Spec, mountsOf(c)["/run/secrets/http"]).Secret)
	}
}

// serve runs a command without a broker, and returns its URL and what it has logged.
func serve(t *testing.T, env []string, args ...string) (url, log string) {
	t.Helper()
	dir := t.TempDir()
	env = append(env, "SCHEDULER_KAFKA_BROKERS=127.0.0.1:1", "SCHEDULER_HTTP_LISTEN=0.0.0.0:0", "SCHEDULER_DEAD_LETTERS_DATA_DIR="+dir)
	port, stop, err := start(t.Context(), dir, env, `"http":"[^"]*:(\d+)"`, args...)
	require.NoError(t, err)
	t.Cleanup(stop)
	text, err := os.ReadFile(filepath.Join(dir, args[0]+".log"))
	require.NoError(t, err)
	return "http://127.0.0.1:" + port, string(text)
}

func refused(t *testing.T, url, token string) bool {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	require.NoError(t, err)
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	require.NotEqual(t, http.StatusNotFound, resp.StatusCode, url)
	return resp.StatusCode == http.StatusUnauthorized
}

func TestOnlyHealthAndMetricsRoutesNeedNoToken(t *testing.T) {
	s := all(t)
	c, _ := schedulerOf(t, s.dlqSQLite.Spec.Template.Spec)
	config, env := install(t, s.config.Data["scheduler.yaml"], environment(t, c))
	url, log := serve(t, env, "dlq", "run", "-c", config)
	require.NotContains(t, log, "anyone can read")
	for _, path := range []string{c.LivenessProbe.HTTPGet.Path, c.ReadinessProbe.HTTPGet.Path, s.service.Annotations["prometheus.io/path"]} {
		require.False(t, refused(t, url+path, ""), path)
	}
	for _, path := range []string{"/v1/status", "/v1/dead-letters/incidents", "/v1/pending/stats?step=x"} {
		require.True(t, refused(t, url+path, ""), path)
		require.False(t, refused(t, url+path, secretText), path)
	}
}

func TestDLQServiceLogsWarningIfNoHTTPTokenIsConfigured(t *testing.T) {
	_, log := serve(t, nil, "dlq", "run")
	require.Contains(t, log, "anyone can read status")
}
