//go:build compat

package compat

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testseed"
)

// The tests in this file are about the releases before 0.3.0, which cannot read the progress topic.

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
			test(t, deploy(t, partitions, "").with("\nsources:", smallCommits), release)
		})
		if release.since("0.2.0") {
			t.Run("exactly-once", func(t *testing.T) {
				t.Parallel()
				test(t, deploy(t, partitions, "").with("\nsources:", smallCommits).exactlyOnce(), release)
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

func TestProgressTopicIsUsedOnceOldVersionLeaves(t *testing.T) {
	const partitions = 3 // With the retry partition, each member gets two.
	eachDelivery(t, before("0.3.0"), partitions, func(t *testing.T, d *deployment, release version) {
		want, pending := d.scatter(later, later, later)
		old := d.start(release, "run")
		d.requireDelivered(d.name, want)

		s := d.start(current, "run")
		awaitShared(old, s, len(pending))
		want = d.deliver(want, "mixed", partitions)
		s.awaitProgress("predicted")
		require.Equal(t, partitions, d.commits(predicted))

		old.stop()
		s.awaitUnheld(len(pending))
		s.awaitProgress("exact")
		d.awaitRecords(partitions) // Nothing was produced: an idle partition changes too.
		s.stop()

		// Predicted progress would not survive this rule change.
		s = d.withOtherRules().start(current, "run")
		s.awaitUnheld(len(pending))
		d.deliver(want, "after", partitions)
		s.stop()
	})
}

// withOtherRules changes the fingerprint of the delay topic, and no record's due time.
func (d *deployment) withOtherRules() *deployment {
	d.t.Helper()
	return d.with("-delay]", "-delay], max_delay: 1000h")
}

func TestProgressTopicIsUnusedOnceOldVersionJoins(t *testing.T) {
	const partitions = 3 // With the retry partition, each member gets two.
	eachDelivery(t, before("0.3.0"), partitions, func(t *testing.T, d *deployment, release version) {
		want, pending := d.scatter(later, later, later)
		s := d.start(current, "run")
		d.requireDelivered(d.name, want)
		d.awaitRecords(partitions)

		old := d.start(release, "run")
		awaitShared(old, s, len(pending))
		want = d.deliver(want, "mixed", partitions)
		s.awaitProgress("predicted")
		await(t, "predicted commits", partitions, func() int { return d.commits(predicted) })

		s.stop()
		old.awaitUnheld(len(pending))
		d.deliver(want, "old", partitions)
		old.stop()
	})
}

func TestRollbackFromProgressTopicRepeatsNothing(t *testing.T) {
	eachDelivery(t, before("0.3.0"), 1, func(t *testing.T, d *deployment, release version) {
		want, pending := d.scatter(later)
		// The old release must send this pending record, although the commit marks later records as complete.
		late := d.name + "-late"
		waiting := d.produce(d.waiting(0, "waiting", late))
		s := d.start(current, "run")
		want = d.deliver(want, "before", 1)
		d.awaitRecords(1)
		s.stop()
		d.broker.CreateTopic(late, 1, nil)

		for i, v := range []version{release, current, release} {
			s = d.start(v, "run")
			want = d.deliver(want, fmt.Sprint("start-", i), 1)
			d.requireDelivered(late, waiting)
			s.awaitUnheld(len(pending))
			if v == current {
				d.awaitRecords(1)
			}
			s.stop()
		}
		d.requireDelivered(d.name, want)
	})
}

// stallFetches lets fetches return one batch at a time, but not the one that begins at an offset.
func stallFetches(broker *testkafka.FakeCluster, topic string, at int64) (resume func()) {
	var resumed atomic.Bool
	id := broker.TopicInfo(topic).TopicID
	broker.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		for _, t := range r.(*kmsg.FetchRequest).Topics {
			if p := &t.Partitions[0]; !resumed.Load() && (t.Topic == topic || t.TopicID == id) {
				p.PartitionMaxBytes = 1
				if p.FetchOffset == at {
					p.Partition = 1 // Fetch a partition that does not exist, so that the real one gets no answer.
				}
			}
		}
		return nil, nil, false
	})
	return func() { resumed.Store(true) }
}

// After a rollback, the old release is stopped before it has read half of the offsets that the exact commit covers.
func TestInterruptedRollbackLosesNothing(t *testing.T) {
	eachRelease(t, before("0.3.0"), func(t *testing.T, release version) {
		t.Run("at-least-once", func(t *testing.T) { t.Parallel(); interruptRebuild(t, release, false) })
		if release.since("0.2.0") {
			t.Run("exactly-once", func(t *testing.T) { t.Parallel(); interruptRebuild(t, release, true) })
		}
	})
}

func interruptRebuild(t *testing.T, release version, exactlyOnce bool) {
	broker := testkafka.Fake(t)
	d := deployOn(t, broker, 1, "").with("\nsources:", smallCommits)
	if exactlyOnce {
		d = d.exactlyOnce()
	}
	read, unread := d.name+"-read", d.name+"-unread"
	first := d.produce(d.waiting(0, "first", read))
	want, pending := d.scatter(later)
	half := int64(d.written())
	last := d.produce(d.waiting(0, "last", unread))
	moreWant, morePending := d.scatter(later)
	want, pending = append(want, moreWant...), append(pending, morePending...)
	s := d.start(current, "run")
	d.requireDelivered(d.name, want)
	d.awaitRecords(1)
	s.stop()

	broker.CreateTopic(read, 1, nil)
	broker.CreateTopic(unread, 1, nil)
	resume := stallFetches(broker, d.name+"-delay", half)
	s = d.start(release, "run")
	await(t, "the read position", half, func() (position int64) {
		for _, p := range s.status().Partitions {
			position += p.Position
		}
		return position
	})
	if !exactlyOnce { // exactly-once sends nothing during a rebuild
		d.requireDelivered(read, first)
		await(t, "predicted commits", 1, func() int { return d.commits(predicted) })
	}
	s.stop()
	d.requireDelivered(unread, nil)
	resume()

	s = d.start(current, "run")
	d.requireDelivered(unread, last)
	s.awaitUnheld(len(pending))
	d.awaitRecords(1)
	d.deliver(want, "after", 1)
	s.stop()
	d.requireDelivered(read, first)
}
