package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHTTPListenerWithoutAuthTokenCausesWarning(t *testing.T) {
	for text, want := range map[string]string{
		"{http: {listen: ':8080'}, dead_letters: {enabled: true}}": "anyone can read status, metrics and the targets and due times of pending records",
		"http: {listen: ':8080', pprof: true}":                     "anyone can read Go profiles",
	} {
		warnings := load(t, text).Warnings()
		require.Len(t, warnings, 1)
		require.Contains(t, warnings[0], want)
	}
	require.Empty(t, load(t, "{http: {pprof: true}, dead_letters: {enabled: true}}").Unprotected())
	require.Empty(t, load(t, "{http: {listen: ':8080', token: x}, dead_letters: {enabled: true}}").Unprotected())
}

func TestMetricsArePerPartitionByDefault(t *testing.T) {
	require.Equal(t, "partition", Default().HTTP.MetricsPer)
	require.Equal(t, "topic", load(t, "http: {metrics_per: topic}").HTTP.MetricsPer)
	_, err := Load("", map[string]string{"http.metrics_per": "broker"})
	require.ErrorContains(t, err, "http.metrics_per")
	require.ErrorContains(t, err, "want partition or topic")

	c := Default()
	c.HTTP = HTTP{Listen: "127.0.0.1:0"} // MetricsPer may be empty
	require.NoError(t, c.Validate())
}
