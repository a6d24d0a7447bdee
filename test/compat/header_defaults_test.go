//go:build compat

package compat

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

// eachProgress runs a test of release 1.0.0 with each way to store progress.
func eachProgress(t *testing.T, test func(t *testing.T, d *deployment, v100 version)) {
	t.Parallel()
	v100 := needRelease(t, "1.0.0")
	for name, settings := range map[string]string{"exact": "", "predicted": "progress: {enabled: false}", "exactly-once": "delivery: exactly-once"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, deploy(t, 1, "").with("\nsources:", "\n"+settings+"\nsources:"), v100)
		})
	}
}

func (d *deployment) predicts() bool { return strings.HasSuffix(d.t.Name(), "/predicted") }

// Whichever version judged a record first, its outcome stays.
func TestAmbiguousDelayEndsOnceAcrossVersions(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		var want, dead []string
		waiting := 0
		for i, v := range []version{v100, current, current, v100, current} {
			s := d.start(v, "run")
			want = d.deliver(want, fmt.Sprint("before-", i), 1)
			value := d.produce(d.record("-delay", 0, fmt.Sprint("day-", i), "target-topic", d.name, "delay-ms", "\x00\x5c\x26\x05"))
			if v == current {
				dead = append(dead, value...)
			} else {
				waiting++
			}
			want = d.deliver(want, fmt.Sprint("after-", i), 1)
			d.requireDelivered(d.name+"-dlq", dead)
			s.awaitUnheld(waiting)
			s.stop()
		}
		if d.predicts() { // An unnamed record cannot be rescheduled then.
			return
		}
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
		run(v100, []string{"old", "paid", "moved"},
			timer("replaced", "close"), timer("old", "close"), timer("paid", "pay"), timer("moved", "move"))
		after := []string{"old", "moved", "ann", "bob"}
		run(current, after,
			cancel("paid", "pay"), timer("moved", "move"), timer("ann", "close"), timer("bob", "close"), cancel("stranger", "close"))
		run(v100, after)
		run(current, []string{"moved", "bob"}, cancel("old", "close"), cancel("ann", "close"))
		d.requireDelivered(d.name, nil)
		d.requireDelivered(d.name+"-dlq", nil)
	})
}

// The jitter falls from 1 to 0.1, so waiting retries move to before the due times of delivered ones.
func TestLessJitterSkipsAndRepeatsNoRetry(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		d = d.with("retry: {}", "retry: {steps: [1d]}")
		if d.predicts() { // The upgrade's step for a group without the progress topic.
			d = d.with("[1d]", "[1d], jitter: 1")
		}
		var records []*kgo.Record
		for i := range 200 {
			r := d.record("-retry", 0, fmt.Sprint("retry-", i), "retry-count", "1")
			r.Timestamp = time.Now().Add(-36 * time.Hour)
			records = append(records, r)
		}
		want := d.produce(records...)
		s := d.start(v100, "run")
		await(t, "some retries are sent, and some wait", true, func() bool {
			return s.position() == int64(len(want)) && s.pending() < len(want)*3/4
		})
		require.Positive(t, s.pending())
		s.stop()

		for _, v := range []version{current, v100} {
			s = d.start(v, "run")
			await(t, "retries that are sent or wait", len(want), func() int {
				read := s.position() == int64(len(want))
				if sent := values(d.committedRecords(d.name)); read {
					require.Len(t, slices.Compact(slices.Sorted(slices.Values(sent))), len(sent), "a retry is repeated")
					return len(sent) + s.pending()
				}
				return 0
			})
			if !d.predicts() {
				d.requireDelivered(d.name, want)
			}
			require.NotContains(t, s.degraded(), "held")
			s.stop()
		}
		d.requireDelivered(d.name+"-dlq", nil)
	})
}
