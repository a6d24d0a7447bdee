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
	"delay.HeaderCarrier":         "services pass it to OpenTelemetry's propagator",
	"delay.HeaderCarrier.Headers": "the headers to read or write",
	"delay.HeaderCarrier.Get":     "propagation.TextMapCarrier has it",
	"delay.HeaderCarrier.Set":     "propagation.TextMapCarrier has it",
	"delay.HeaderCarrier.Keys":    "propagation.TextMapCarrier has it",

	"kafka.Admin.GroupType": "only package kafka can send ListGroups, which alone shows share groups and streams groups",

	"offset.Set.ConflictsWith":            "internal/evidence needs proof, which only the set's unexported lists give",
	"offset.Tracker.MarkForeignCopy":      "after a truncation the tracker must know whether such a copy was delivered or only replaced",
	"internal/evidence.Facts.Epoch":       "a start must rule out a truncation before it compares two groups' offsets",
	"internal/evidence.OtherCommit.Epoch": "the same, for the other group's commit",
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
