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

	"delay-scheduler/internal/testing/testkafka"
)

// The originals are overdue behind a pause and above the committed offset, so a release that missed a copy would send them.
func TestRescheduledDueTimeSurvivesRollback(t *testing.T) {
	eachDelivery(t, lastRelease, 1, func(t *testing.T, d *deployment, release version) {
		d.cli(current, "targets", "pause", d.name)
		d.produce(d.delayed(0, "pin", 24*time.Hour))
		postponed, released := d.delayed(0, "postponed", 0), d.delayed(0, "released", time.Hour)
		d.produce(postponed, released)
		s := d.start(current, "run")
		s.awaitProgress("exact")
		d.changePending(current, "reschedule", "--key", "postponed", "--delay", "1h")
		d.changePending(current, "release", "--key", "released")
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
		d.changePending(current, "release", "--key", "postponed")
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

func TestRescheduledCopyKeepsDueTimeIDAndAuthor(t *testing.T) {
	eachMove(t, since("0.3.0"), func(t *testing.T, from, to version) {
		d := from.deploy(t, 1, "")
		var postponed original
		d.stored(from, func() {
			d.cli(from, "targets", "pause", d.name)
			d.pendingIn(1) // keeps the overdue original above the committed offset
			r := d.delayed(0, "postponed", 0)
			d.produce(r)
			postponed = original{position(r), r.Timestamp.UnixMilli()}
			s := d.start(from, "run")
			s.awaitProgress("exact")
			d.changePending(from, "reschedule", "--key", "postponed", "--delay", "1h", "--by", "anna", "--reason", "stock-taking")
			s.stop()
		}, &postponed)
		d.requireHeaderWritten("delay-rescheduled")
		d.requireHeaderWritten("delay-change")
		shown := strings.Join(d.requireSameAnswer(older(from, to), "pending", "show", postponed.Position), "\n")
		require.Contains(t, shown, `.by = "anna"`)
		require.Contains(t, shown, `.reason = "stock-taking"`)

		d.cli(from.orCurrent(), "targets", "resume", d.name)
		s := d.start(to, "run")
		want := d.deliver(nil, "after", 1)
		s.awaitUnheld(2)
		s.awaitProgress("exact")

		// One version's command must get its answer from an owner of the other version.
		d.changePending(from.orCurrent(), "release", "--key", "postponed")
		d.requireDelivered(d.name, append(want, "postponed"))
		s.stop()
		got := testkafka.ReadAll(t, d.broker, d.name, len(want)+1, timeout)[len(want)]
		require.Equal(t, fmt.Sprint(postponed.Position, "/", postponed.Due), header(got, "delay-id"))
		require.Empty(t, header(got, "delay-change"))
	})
}

// changePending runs a pending command, which fails unless the partition's owner confirms the change.
func (d *deployment) changePending(v version, args ...string) {
	d.t.Helper()
	d.cli(v, slices.Concat([]string{"pending"}, args, []string{"--yes", "--timeout", timeout.String()})...)
}
