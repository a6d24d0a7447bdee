package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// loadPrinted loads a file that spells out every default, and forgets that it did so for names.
func loadPrinted(t *testing.T, text string) *Config {
	t.Helper()
	c := load(t, text)
	c.chosePartition = nil
	return c
}

func TestTopLevelNamesAppliesToSourcesWithoutTheirOwn(t *testing.T) {
	const sources = "sources: [{topics: [a-delay]}, {topics: [b-delay], names: partition}]"
	c := load(t, sources)
	require.Equal(t, "partition", c.Sources[0].Names)
	require.True(t, c.NamesUnset(0))
	require.False(t, c.NamesUnset(1))

	t.Setenv("SCHEDULER_NAMES", "key")
	c = load(t, sources)
	require.Equal(t, "key", c.Sources[0].Names)
	require.Equal(t, "partition", c.Sources[1].Names)
	require.False(t, c.NamesUnset(0))
	require.Empty(t, c.Warnings())
	require.Equal(t, "key", load(t, "").Sources[0].Names)
	require.Contains(t, load(t, "sources: [{topics: [a-delay], names: partition}]").Warnings()[0], "names (key) has no effect")
	require.Contains(t, refused(t, sources, map[string]string{"names": "order"})[0], "partition")
}
