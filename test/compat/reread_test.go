//go:build compat

package compat

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Version 0.1.0 reads a delay-ms such as "500\n" as a binary number of about ten days, and refuses fractions and dates.
func TestMisreadDueTimeIsCorrectedAfterUpgrade(t *testing.T) {
	eachRelease(t, only("0.1.0"), func(t *testing.T, v010 version) {
		d := v010.deploy(t, 1, "")
		loose := func(value, name, v string) *kgo.Record {
			return d.record("-delay", 0, value, "target-topic", d.name, name, v)
		}
		var want, misread, refused []string
		d.stored(v010, func() {
			d.produce(d.delayed(0, "pending", time.Hour))
			misread = d.produce(loose("newline", "delay-ms", "000\n"))
			refused = d.produce(loose("fraction", "delay-ms", "3000.0"), loose("date", "deliver-at", time.Now().Add(time.Hour).Format(time.RFC3339)))
			s := d.start(v010, "run")
			want = d.wave("before", 1)
			d.requireDelivered(d.name, want)
			d.requireDelivered(d.name+"-dlq", refused)
			await(t, "pending records", 2, s.pending)
			s.stop()
		}, &want, &misread, &refused)

		want = append(want, misread...)
		for i := range 2 { // The second start reads the commit of the first.
			s := d.start(current, "run")
			want = append(want, d.wave("after-"+strconv.Itoa(i), 1)...)
			d.requireDelivered(d.name, want)
			await(t, "pending records", 1, s.pending)
			s.stop()
		}
		d.requireDelivered(d.name+"-dlq", refused)
	})
}
