//go:build compat

package compat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

const (
	later        = ""   // as a target for scatter: the records wait for an hour
	scattered    = 4000 // so many records that one bit each exceeds the metadata limit in smallCommits
	smallCommits = "\ncommit: {metadata_limit: 512}\nsources:"
)

// eachDelivery runs a test for each release, in each delivery mode that the release has.
func eachDelivery(t *testing.T, about releaseFilter, partitions int, test func(t *testing.T, d *deployment, release version)) {
	eachRelease(t, about, func(t *testing.T, release version) {
		t.Run("at-least-once", func(t *testing.T) {
			t.Parallel()
			test(t, release.deploy(t, partitions, "").with("\nsources:", smallCommits), release)
		})
		if release.since("0.2.0") {
			t.Run("exactly-once", func(t *testing.T) {
				t.Parallel()
				test(t, release.deploy(t, partitions, "").with("\nsources:", smallCommits).exactlyOnce(), release)
			})
		}
	})
}

// scatter writes a random mix of due and pending records to partition i for each targets[i]. The pending records are for
// that target, or have a delay of an hour if the target is the constant later.
func (d *deployment) scatter(targets ...string) (due, pending []string) {
	d.t.Helper()
	random, first := rand.New(rand.NewPCG(testseed.Get(d.t), 0)), d.written()
	var records []*kgo.Record
	for p, target := range targets {
		for i := range scattered {
			value := fmt.Sprint("scattered-", first+len(records))
			switch {
			case i > 0 && random.IntN(2) == 0:
				records, due = append(records, d.delayed(p, value, time.Duration(random.IntN(300))*time.Millisecond)), append(due, value)
			case target == later:
				records, pending = append(records, d.delayed(p, value, time.Hour)), append(pending, value)
			default:
				records, pending = append(records, d.waiting(p, value, target)), append(pending, value)
			}
		}
	}
	d.produce(records...)
	return due, pending
}

// deliver produces 100 more records and appends their values to want. It requires that the target has exactly those
// values, and returns them.
func (d *deployment) deliver(want []string, wave string, partitions int) []string {
	d.t.Helper()
	want = append(want, d.wave(wave, partitions)...)
	d.requireDelivered(d.name, want)
	return want
}

// commits counts the delay topic's commits that match. match gets nil for predicted progress.
func (d *deployment) commits(match func(*offset.ProgressInfo) bool) (n int) {
	d.t.Helper()
	for _, c := range testkafka.Committed(d.t, d.broker, d.name, d.name+"-delay") {
		info, err := offset.Inspect(c.Metadata)
		require.NoError(d.t, err)
		if match(info.Progress) {
			n++
		}
	}
	return n
}

func predicted(p *offset.ProgressInfo) bool { return p == nil }

func exact(p *offset.ProgressInfo) bool { return p != nil }

// awaitRecords waits until the given number of commits refer to progress records.
func (d *deployment) awaitRecords(partitions int) {
	d.t.Helper()
	await(d.t, "commits that lead to progress records", partitions, func() int {
		return d.commits(func(p *offset.ProgressInfo) bool { return p != nil && p.Records > 0 })
	})
}

// awaitProgress waits until every partition of the member has that kind of progress and is rebuilt.
func (s *server) awaitProgress(kind string) {
	s.t.Helper()
	await(s.t, "the kinds of progress", fmt.Sprint([]string{kind}), func() string {
		var kinds []string
		for _, p := range s.status().Partitions {
			if p.Rebuilding {
				p.Progress = "rebuilding"
			}
			kinds = append(kinds, p.Progress)
		}
		return fmt.Sprint(slices.Compact(kinds))
	})
}

// awaitUnheld waits for the given number of pending records, and requires that there is no hold and no refused commit metadata.
func (s *server) awaitUnheld(pending int) {
	s.t.Helper()
	await(s.t, "pending records", pending, s.pending)
	require.NotContains(s.t, s.degraded(), "held")
	s.requireMetadataAccepted()
}

// Releases before 0.3.0 have no progress topic, and 1.1.0 is the last that can run without it.
func TestProgressTopicIsUsedAfterUpgrade(t *testing.T) {
	eachDelivery(t, func(v version) bool { return !v.since("0.3.0") || v.name == "1.1.0" }, 1, func(t *testing.T, d *deployment, release version) {
		if release.since("0.3.0") {
			release = release.predicting()
		}
		var pending int
		d.stored(release, func() {
			want, waiting := d.scatter(later)
			pending = len(waiting)
			s := d.start(release, "run")
			d.deliver(want, "before", 1)
			s.stop()
			d.emptyTarget()
		}, &pending)
		require.Equal(t, 1, d.commits(predicted))

		s := d.start(current, "run")
		s.awaitUnheld(pending)
		s.awaitProgress("exact")
		d.awaitRecords(1) // Nothing was produced: an idle partition changes too.
		s.stop()

		// Predicted progress would not survive this rule change.
		s = d.withOtherRules().start(current, "run")
		s.awaitUnheld(pending)
		d.deliver(nil, "after", 1)
		s.stop()
	})
}

// withOtherRules changes the fingerprint of the delay topic, and no record's due time.
func (d *deployment) withOtherRules() *deployment {
	d.t.Helper()
	return d.with("-delay]", "-delay], max_delay: 1000h")
}
