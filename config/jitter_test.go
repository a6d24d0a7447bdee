package config

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJitterIsATenthWithStepsUnlessSet(t *testing.T) {
	for source, want := range map[string]float64{
		"retry: {steps: [1d, 2d, 4d]}":       0.1,
		"retry.steps: [1d]":                  0.1,
		"retry: {steps: [1d], jitter: 1}":    1,
		"retry: {steps: [1d], jitter: 0}":    0,
		"retry: {}":                          1,
		"retry: {steps: []}":                 1,
		"retry: {}, delay: 1m":               1,
		"ladder: [1m], business_topic: shop": 1,
	} {
		c := load(t, "sources: [{topics: [a], "+source+"}]")
		require.InDelta(t, want, c.Sources[0].Retry.Jitter, 0, source)
		require.Equal(t, c, load(t, c.Show()), source)
	}
}

func TestStepsInACopyOfTheDefaultFileGetTheirJitter(t *testing.T) {
	example := regexp.MustCompile(`(?m)^sources:\n(  .*\n)+`).FindString(DefaultYAML())
	uncommented := strings.ReplaceAll(example, "\n  # ", "\n  ")
	c := load(t, strings.Replace(uncommented, "steps: []", "steps: [1d]", 1))
	require.InDelta(t, 0.1, c.Sources[len(c.Sources)-1].Retry.Jitter, 0)
}
