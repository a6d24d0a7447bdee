//go:build compat

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
)

// Release 1.0.0 has carry off in the file with which this checkout carries.
func TestCopiesOfAutoCarryAreSentOnceByAMemberWithoutCarry(t *testing.T) {
	t.Parallel()
	v100 := needRelease(t, "1.0.0")
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			const partitions, paused = 4, 20
			d := deploy(t, partitions, "")
			if delivery == "exactly-once" {
				d = d.exactlyOnce()
			}
			d.retain(16 * time.Minute) // Overdue records are then copied after 15 s.
			old := d.start(v100, "run")
			d.changeTarget(v100, 1, "pause", d.name)
			var records []*kgo.Record
			for i := range paused {
				records = append(records, d.waiting(i%partitions, fmt.Sprint("paused-", i), d.name))
			}
			for p := range partitions {
				records = append(records, d.record("-delay", p, "cancelled", "target-topic", d.name, "delay-ms", "0", "delay-name", "close"))
			}
			for _, r := range records {
				r.Timestamp = time.Now().Add(-8 * time.Minute)
			}
			want := d.produce(records...)[:paused]
			await(t, "pending records", len(records), old.pending)

			s := d.start(current, "run")
			awaitShared(old, s, len(records))
			require.NotContains(t, s.degraded(), "rules_mismatch")
			old.stop()
			await(t, "a request in each partition, and a copy of each record", true, func() bool { return d.written() >= 2*len(records)+partitions })
			old = d.start(v100, "run")
			awaitShared(old, s, len(records))
			s.stop()
			await(t, "pending records", len(records), old.pending)
			await(t, "commits past the originals", true, func() bool {
				commits := testkafka.Committed(t, d.broker, d.name, d.name+"-delay")
				return min(commits[0].Offset, commits[1].Offset, commits[2].Offset, commits[3].Offset) > int64(len(records)/partitions)
			})
			for p := range partitions {
				d.produce(d.record("-delay", p, "cancelled", "delay-cancel", "close"))
			}
			await(t, "pending records after the cancels", paused, old.pending)
			old.stop()

			old = d.start(v100, "run")
			await(t, "pending records after a restart", paused, old.pending)
			d.changeTarget(v100, 1, "resume", d.name)
			d.requireDelivered(d.name, want)
			old.stop()

			s = d.start(current, "run")
			want = append(want, d.wave("after", partitions)...)
			d.requireDelivered(d.name, want)
			s.stop()
			d.requireDelivered(d.name+"-dlq", nil)
		})
	}
}
