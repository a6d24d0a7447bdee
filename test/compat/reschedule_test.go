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

// The originals are overdue behind a pause and above the committed offset, so a release that missed a copy would send them.
func TestRescheduledDueTimeSurvivesRollback(t *testing.T) {
	eachDelivery(t, "0.2.0", 1, func(t *testing.T, d *deployment, release version) {
		d.cli(current, "targets", "pause", d.name)
		d.produce(d.delayed(0, "pin", 24*time.Hour))
		postponed, released := d.delayed(0, "postponed", 0), d.delayed(0, "released", time.Hour)
		d.produce(postponed, released)
		s := d.start(current, "run")
		s.awaitProgress("exact")
		change := func(args ...string) {
			d.cli(current, append([]string{"pending"}, append(args, "--yes", "--timeout", timeout.String())...)...)
		}
		change("reschedule", "--key", "postponed", "--delay", "1h")
		change("release", "--key", "released")
		s.stop()

		d.cli(current, "targets", "resume", d.name)
		want := []string{"released"}
		for i := range 2 { // The second start reads the release's own commit.
			s = d.start(release, "run")
			want = d.deliver(want, fmt.Sprint("start-", i), 1)
			s.awaitUnheld(2)
			s.stop()
		}

		s = d.start(current, "run")
		s.awaitProgress("exact")
		s.awaitUnheld(2)
		change("release", "--key", "postponed")
		want = append(want, "postponed")
		d.requireDelivered(d.name, want)
		s.stop()

		s = d.start(release, "run")
		want = d.deliver(want, "last", 1)
		s.awaitUnheld(1)
		s.stop()
		d.requireDelivered(d.name+"-dlq", nil)
		ids := map[string]string{}
		for _, r := range testkafka.ReadAll(t, d.broker, d.name, len(want), timeout, kgo.FetchIsolationLevel(kgo.ReadCommitted())) {
			ids[string(r.Value)] = header(r, "delay-id")
		}
		for _, r := range []*kgo.Record{postponed, released} {
			require.Equal(t, fmt.Sprint(position(r), "/", r.Timestamp.UnixMilli()), ids[string(r.Value)])
		}
	})
}
