//go:build compat

package compat

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// eachProgress runs a test of release 1.0.0 with each way to store progress.
func eachProgress(t *testing.T, test func(t *testing.T, d *deployment, v100 version)) {
	eachRelease(t, only("1.0.0"), func(t *testing.T, v100 version) {
		t.Run("exact", func(t *testing.T) { t.Parallel(); test(t, v100.deploy(t, 1, ""), v100) })
		t.Run("predicted", func(t *testing.T) { t.Parallel(); test(t, v100.deploy(t, 1, ""), v100.predicting()) })
		t.Run("exactly-once", func(t *testing.T) { t.Parallel(); test(t, v100.deploy(t, 1, "").exactlyOnce(), v100) })
	})
}

// Whichever version judged a record first, its outcome stays.
func TestAmbiguousDelayEndsOnceAcrossVersions(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		var want, dead []string
		run := func(i int, v version) {
			s := d.start(v, "run")
			want = d.deliver(want, fmt.Sprint("before-", i), 1)
			value := d.produce(d.record("-delay", 0, fmt.Sprint("day-", i), "target-topic", d.name, "delay-ms", "\x00\x5c\x26\x05"))
			if v == current {
				dead = append(dead, value...)
			}
			want = d.deliver(want, fmt.Sprint("after-", i), 1)
			d.requireDelivered(d.name+"-dlq", dead)
			s.awaitUnheld(1)
			s.stop()
		}
		d.stored(v100, func() { run(0, v100) }, &want)
		run(1, current)
		run(2, current)
		s := d.start(current, "run")
		d.cli(current, "pending", "reschedule", "--key", "day-0", "--delay", "1s", "--yes")
		d.requireDelivered(d.name, append(want, "day-0"))
		s.stop()
		d.requireDelivered(d.name+"-dlq", dead)
	})
}

func TestTimersKeepTheirScopeAcrossVersions(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		timer := func(key, name string) *kgo.Record { return named(d.delayed(0, key, time.Hour), name) }
		cancel := func(key, name string) *kgo.Record { return d.record("-delay", 0, key, "delay-cancel", name) }
		run := func(v version, want []string, records ...*kgo.Record) {
			t.Helper()
			s := d.start(v, "run")
			d.produce(records...)
			await(t, "offsets read", d.endOf(d.name+"-delay"), s.position)
			s.awaitUnheld(len(want))
			s.stop()
			listed := d.cli(current, "pending", "list")
			for _, key := range want {
				require.Contains(t, listed, " "+key+" ")
			}
		}
		d.stored(v100, func() {
			run(v100, []string{"old", "paid", "moved"},
				timer("replaced", "close"), timer("old", "close"), timer("paid", "pay"), timer("moved", "move"))
		})
		after := []string{"old", "moved", "ann", "bob"}
		run(current, after,
			cancel("paid", "pay"), timer("moved", "move"), timer("ann", "close"), timer("bob", "close"), cancel("stranger", "close"))
		run(current, after)
		run(current, []string{"moved", "bob"}, cancel("old", "close"), cancel("ann", "close"))
		d.requireDelivered(d.name, nil)
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// The jitter falls from 1 to 0.1, so waiting retries move to before the due times of delivered ones.
func TestLessJitterSkipsAndRepeatsNoRetry(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		d = d.with("retry: {}", "retry: {steps: [1d]}")
		if v100.predicts { // The upgrade's step for a group without the progress topic.
			d = d.with("[1d]", "[1d], jitter: 1")
		}
		var want []string
		d.stored(v100, func() {
			var records []*kgo.Record
			for i := range 200 {
				r := d.record("-retry", 0, fmt.Sprint("retry-", i), "retry-count", "1")
				r.Timestamp = time.Now().Add(-36 * time.Hour)
				records = append(records, r)
			}
			want = d.produce(records...)
			s := d.start(v100, "run")
			await(t, "some retries are sent, and some wait", true, func() bool {
				return s.position() == int64(len(want)) && s.pending() < len(want)*3/4
			})
			require.Positive(t, s.pending())
			s.stop()
		}, &want)

		for range 2 { // The second start reads the commit of the first.
			s := d.start(current, "run")
			await(t, "retries that are sent or wait", len(want), func() int {
				read := s.position() == int64(len(want))
				if sent := values(d.committedRecords(d.name)); read {
					require.Len(t, slices.Compact(slices.Sorted(slices.Values(sent))), len(sent), "a retry is repeated")
					return len(sent) + s.pending()
				}
				return 0
			})
			if !v100.predicts {
				d.requireDelivered(d.name, want)
			}
			require.NotContains(t, s.degraded(), "held")
			s.stop()
		}
		d.requireDelivered(d.name+"-dlq", nil)
	})
}
