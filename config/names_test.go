package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTopLevelNamesAppliesToSourcesWithoutTheirOwn(t *testing.T) {
	const sources = `sources: [{topics: [a-delay]}, {topics: [b-delay], names: key}, {topics: [c-delay], names: ""}]`
	scopes := func(c *Config) []string { return []string{c.Sources[0].Names, c.Sources[1].Names, c.Sources[2].Names} }
	require.Equal(t, []string{"key", "key", "key"}, scopes(load(t, sources)))

	t.Setenv("SCHEDULER_NAMES", "partition")
	c := load(t, sources)
	require.Equal(t, []string{"partition", "key", "partition"}, scopes(c))
	require.Empty(t, c.Warnings())
	require.Equal(t, "partition", load(t, "").Sources[0].Names)
	require.Contains(t, load(t, "sources: [{topics: [a-delay], names: key}]").Warnings()[0], "names (partition) has no effect")
	require.Contains(t, refused(t, sources, map[string]string{"names": "order"})[0], "partition")
}
