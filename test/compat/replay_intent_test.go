//go:build compat

package compat

import (
	"errors"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// interruptReplay kills a replay of n dead letters while the brokers refuse its commits, after it has written some records.
func (d *deployment) interruptReplay(v version, n int, refuseCommits func() (undo func())) (id string) {
	d.t.Helper()
	s := d.start(v, "dlq", "run")
	s.awaitIncidents(n)
	undo := refuseCommits()
	p := testproc.Run(d.t, exec.Command(v.binary, "dlq", "replay", d.name+"-dlq", "--yes", "-c", d.config))
	require.Eventually(d.t, func() bool { return d.endOf(d.name) > 0 }, timeout, timeout/1000)
	p.Kill()
	undo()
	id = decode[[]replay](d.t, s.get(api+"/replays"))[0].ID
	s.stop()
	d.endReplayLeases()
	return id
}

// The release's transaction has its records, and cannot get its offsets.
func TestReplayResumesAfterAReleaseLeftItsTransactionOpen(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const n = 200
		b := testkafka.Fake(t)
		d := deployOn(t, b, 2, "")
		want := d.deadLetters("Timeout", n)
		id := d.interruptReplay(release, n, func() func() {
			return b.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1}).Remove
		})

		done := decode[replay](t, d.cli(current, "dlq", "replay", "--resume", id, "--yes", "-o", "json"))

		require.Equal(t, replay{ID: id, State: "done", Selected: n, Sent: n}, done)
		d.requireDelivered(d.name, want)
	})
}

func TestReleaseRefusesToResumeAnInterruptedBatch(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		const n = 200
		b := testkafka.Fake(t)
		d := deployOn(t, b, 2, "")
		want := d.deadLetters("Timeout", n)
		id := d.interruptReplay(current, n, func() (undo func()) {
			var refusing atomic.Bool
			refusing.Store(true)
			b.ControlKey(kmsg.OffsetCommit.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				b.KeepControl()
				req := r.(*kmsg.OffsetCommitRequest)
				if refusing.Load() && req.Group == d.name+".replay" && !strings.Contains(*req.Topics[0].Partitions[0].Metadata, "until=") {
					return nil, errors.New("the connection breaks before each checkpoint"), true
				}
				return nil, nil, false
			})
			return func() { refusing.Store(false) }
		})
		written := d.endOf(d.name)

		_, err := output("", release.binary, "dlq", "replay", "--resume", id, "--yes", "-c", d.config)
		require.ErrorContains(t, err, "needs-1.2.0")
		_, err = output("", current.binary, "dlq", "replay", d.name+"-dlq", "--yes", "-c", d.config)
		require.ErrorContains(t, err, "--resume "+id)
		require.Equal(t, written, d.endOf(d.name))

		done := decode[replay](t, d.cli(current, "dlq", "replay", "--resume", id, "--yes", "-o", "json"))
		require.Equal(t, replay{ID: id, State: "done", Selected: n, Sent: n}, done)
		d.requireDelivered(d.name, want)
		require.Subset(t, d.answer(release, "dlq", "replays", "show", id), []string{".sent = 200"})
	})
}
