//go:build compat

package compat

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Release 1.0.0 takes a snooze for a failure, and so dead-letters one that has the retry-attempt of the last retry.
func TestSnoozesEndOnceAcrossUpgrade(t *testing.T) {
	eachProgress(t, func(t *testing.T, d *deployment, v100 version) {
		snooze := func(value, count, n, ms string) *kgo.Record {
			return d.record("-retry", 0, value, "original-topic", d.name, count, n, "retry-snooze", "true", "delay-ms", ms)
		}
		var want, dead []string
		run := func(v version, wave string, pending int) {
			t.Helper()
			s := d.start(v, "run")
			want = append(want, d.produce(snooze(wave, "retry-count", "0", "1000"))...)
			d.requireDelivered(d.name, want)
			d.requireDelivered(d.name+"-dlq", dead)
			await(t, "pending records", pending, s.pending)
			s.stop()
		}
		hour := "3600000"
		d.stored(v100, func() {
			d.produce(snooze("first", "retry-count", "0", hour))
			dead = d.produce(snooze("refused far", "retry-attempt", "5", hour), snooze("refused due", "retry-attempt", "5", "0"))
			run(v100, "before", 1)
		}, &want, &dead)

		want = append(want, d.produce(snooze("accepted due", "retry-attempt", "5", "0"))...)
		d.produce(snooze("accepted far", "retry-attempt", "5", hour))
		run(current, "upgraded", 2)
		run(current, "restarted", 2)
	})
}
