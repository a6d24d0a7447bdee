//go:build compat

package compat

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// newNames has the public Go names that the last release lacks, each with the reason why it cannot be internal.
// A released name must keep working for good. Empty this list after a release.
var newNames = map[string]string{
	"delay.DeadlineOfLetter": "a replay's plan, in package deadletter, must read a deadline by the rules for retries, which need delay's internal dialects",
}

func TestAPIOfGoGrowsOnlyByListedNames(t *testing.T) {
	release := needReleases(t, lastRelease)[0]
	dependencies := compiledDependencies(t)
	was := publicNames(t, release.dir, dependencies)
	is := publicNames(t, current.dir, dependencies)
	for _, name := range []string{"kafka.NewRetryConsumer", "app.HeldPartition.Below", "schedulertest/container"} {
		require.True(t, was[name], "%s was not found in %s", name, release.name)
	}

	for _, name := range slices.Sorted(maps.Keys(is)) {
		if !was[name] && newNames[name] == "" {
			t.Errorf("%s is new since %s: unexport it, move it under internal/, or add it to newNames with a reason", name, release.name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(newNames)) {
		if was[name] || !is[name] {
			t.Errorf("%s is already released or does not exist: remove it from newNames", name)
		}
	}
}
