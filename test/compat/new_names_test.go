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
	"deadletter.Cluster.Checkpoints":       "the service passes Kafka's clients to package deadletter in this struct",
	"deadletter.Request.Checkpoints":       "the store needs them in Journal.Begin, whose signature is released",
	"deadletter/store.Store.CheckProgress": "package deadletter calls it through an interface",

	"preflight.Start.NeedsProof": "the commands pass their facts to package preflight in this struct",

	"offset.Set.IsDone":             offsetMethod,
	"offset.Set.WithLogStart":       offsetMethod,
	"offset.Tracker.Committed":      offsetMethod,
	"offset.Tracker.Compact":        offsetMethod,
	"offset.Tracker.OwnCompletions": offsetMethod,

	"kafka.NewDelayProducer":             goProducer,
	"kafka.DelayProducer":                goProducer,
	"kafka.ErrUncertain":                 goProducer,
	"kafka.DelayProducer.SendAfter":      goProducer,
	"kafka.DelayProducer.SendAt":         goProducer,
	"kafka.DelayProducer.ReplaceAfter":   goProducer,
	"kafka.DelayProducer.ReplaceAt":      goProducer,
	"kafka.DelayProducer.Cancel":         goProducer,
	"kafka.DelayProducer.PutSchedule":    goProducer,
	"kafka.DelayProducer.PauseSchedule":  goProducer,
	"kafka.DelayProducer.DeleteSchedule": goProducer,
	"kafka.DelayProducer.Close":          goProducer,

	"kafka.Delayed":           goProducerInput,
	"kafka.Delayed.Key":       goProducerInput,
	"kafka.Delayed.Value":     goProducerInput,
	"kafka.Delayed.Name":      goProducerInput,
	"kafka.Delayed.ExpiresAt": goProducerInput,
	"kafka.Delayed.Headers":   goProducerInput,
	"kafka.Delayed.Cause":     goProducerInput,
	"kafka.Delayed.Source":    goProducerInput,
	"kafka.Schedule":          goProducerInput,
	"kafka.Schedule.Name":     goProducerInput,
	"kafka.Schedule.Value":    goProducerInput,
	"kafka.Schedule.Cron":     goProducerInput,
	"kafka.Schedule.Every":    goProducerInput,
	"kafka.Schedule.Zone":     goProducerInput,
	"kafka.Schedule.Start":    goProducerInput,
	"kafka.Schedule.End":      goProducerInput,
	"kafka.Schedule.Missed":   goProducerInput,
	"kafka.Schedule.Jitter":   goProducerInput,
	"kafka.Schedule.Paused":   goProducerInput,
	"kafka.Schedule.Headers":  goProducerInput,
	"kafka.Schedule.Source":   goProducerInput,

	"kafka.Delayed.RecordAfter":   ownClient,
	"kafka.Delayed.RecordAt":      ownClient,
	"kafka.Delayed.CancelRecord":  ownClient,
	"kafka.Schedule.Record":       ownClient,
	"kafka.Schedule.DeleteRecord": ownClient,
}

const (
	offsetMethod    = "another package of ours calls it, and it needs the private state of a released type"
	goProducer      = "Go services send, cancel and schedule with it"
	goProducerInput = "an argument of DelayProducer, as in the Java and Python libraries"
	ownClient       = "a service with its own client, transaction or outbox needs the record"
)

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
