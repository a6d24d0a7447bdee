package config

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// build is Load for a file's text.
var build = choice{}.build

func buildChosen(t *testing.T, text string, topics ...string) *Config {
	t.Helper()
	c, err := choice{only: true, topics: topics}.build("f", []byte(text), nil)
	require.NoError(t, err)
	return c
}

func TestEmptySourcesAreChosenByNobodyButStillGiveLayout(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"", "sources:", "sources: []", "schedules: {topics: [orders-schedule]}", DefaultYAML(), buildChosen(t, "").Show()} {
		require.Empty(t, buildChosen(t, text).Sources)

		file := filepath.Join(t.TempDir(), "scheduler.yaml")
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		c, err := Load(file, nil)
		require.NoError(t, err)
		require.Equal(t, []string{"orders-delay"}, c.Layout("orders").Delay)
		require.Equal(t, []string{"orders-retry"}, c.Layout("orders").Retry)
	}
}

func TestConfigBuiltInGoNeedsSources(t *testing.T) {
	t.Parallel()
	require.ErrorContains(t, buildChosen(t, "").Validate(), "want at least one source")
}

func TestExampleSourcesOfDefaultFileHaveOnlyDefaults(t *testing.T) {
	t.Parallel()
	example := regexp.MustCompile(`(?m)^sources:\n(  #.*\n)+`).FindString(DefaultYAML())
	want := buildChosen(t, "sources: [{topics: [orders-delay]}, {topics: [orders-retry], retry: {}}]")
	require.Equal(t, want.Sources, buildChosen(t, strings.ReplaceAll(example, "\n  #", "\n  ")).Sources)
}

func TestSettingsOverrideWhatTopicsImply(t *testing.T) {
	t.Parallel()
	c := buildChosen(t, "group: {id: delay-scheduler}\ntargets: {allow: ['*']}", "orders")
	require.Equal(t, "delay-scheduler", c.Group.ID)
	require.Equal(t, []string{"*"}, c.Targets.Allow)
}

func TestFlagSetsSourcesAsTheFileDoes(t *testing.T) {
	t.Parallel()
	const list = `[{topics: ["*-delay"], max_delay: 1d}, {topics: ["*-retry"], retry: {steps: [5s]}}]`
	c, err := LoadChosen("", map[string]string{"sources": list})
	require.NoError(t, err)
	require.Equal(t, buildChosen(t, "sources: "+list).Sources, c.Sources)

	_, err = LoadChosen("", map[string]string{"sources": "[{topics: [a-delay], max_dealy: 1d}]"})
	require.ErrorContains(t, err, "sources[0].max_delay")
}
