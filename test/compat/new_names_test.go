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
	"forward.Port.Parked": "package scheduler must know that a target fails, without reading a large payload to offer it",

	"deadletter.Mask.Refusal":              "the scheduler's log needs the mask, whose rules are internal to deadletter",
	"scheduler.Source.Mask":                "the scheduler logs refusals, and cannot import deadletter",
	"scheduler.Source.Mask.Refusal":        "the only method of that field",
	"scheduler.Source.MaskedDetail":        "the log and the commands mask a refusal alike",
	"deadletter.Filter.Fields":             "a filter by content, which every implementation of Operations takes",
	"deadletter.Filter.Headers":            "a filter by content, which every implementation of Operations takes",
	"deadletter.Filter.HasContent":         "the store, the commands and the console must agree on which filters need the records",
	"deadletter.Filter.Matches":            "carries the matches of a filter by content to package store",
	"deadletter/store.Store.Candidates":    "package deadletter asks the store for the candidates of a filter by content",
	"deadletter/store.Store.ListMatching":  "package deadletter asks the store for the candidates of a listing, page by page",
	"deadletter.Options.MaxCandidates":     "the service limits a search, and the commands do not",
	"deadletter.Options.Progress":          "the commands show the progress of a search",
	"deadletter.Changed.Unreadable":        "a field of the API's answer",
	"deadletter.Listing.Unreadable":        "a field of the API's answer",
	"deadletter.Plan.Unreadable":           "a field of the API's answer",
	"deadletter.Stats.Unreadable":          "a field of the API's answer",
	"deadletter/api.Count.Unreadable":      "a field of the API's answer",
	"deadletter.Viewer.Matcher":            "pending records share the matcher, which needs deadletter's internal mask",
	"internal/contentfilter.Matcher.Match": "the only method of what Viewer.Matcher returns",
	"delay.DeadlineOfLetter":               "a replay's plan, in package deadletter, must read a deadline by the rules for retries, which need delay's internal dialects",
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
