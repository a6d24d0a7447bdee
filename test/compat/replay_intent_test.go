//go:build compat

package compat

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testproc"
)

// interruptReplay kills a replay of n dead letters while the brokers refuse its commits, after it has written some records.
func (d *deployment) interruptReplay(v version, n int, refuseCommits func() (undo func())) (id string) {
	d.t.Helper()
	s := d.start(v, "dlq", "run")
	s.awaitIncidents(n)
	undo := refuseCommits()
	p := testproc.Run(d.t, d.command(v, "dlq", "replay", d.name+"-dlq", "--yes", "-c", d.config))
	require.Eventually(d.t, func() bool { return d.endOf(d.name) > 0 }, timeout, timeout/1000)
	p.Kill()
	undo()
	id = decode[[]replay](d.t, s.get(api+"/replays"))[0].ID
	s.stop()
	d.endReplayLeases()
	return id
}

// The transaction has its records, and cannot get its offsets. Release 1.1.0 uses one in both delivery modes.
func TestReplayResumesAfterAReleaseLeftItsTransactionOpen(t *testing.T) {
	eachRelease(t, since("1.1.0"), func(t *testing.T, release version) {
		d := release.deployFake(t, 2, "")
		if release.since("1.2.0") {
			d = d.exactlyOnce()
		}
		d.resumeInterrupted(release, current, func() func() {
			return d.fake().Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.TxnOffsetCommit}, Err: kerr.CoordinatorLoadInProgress, Count: -1}).Remove
		})
	})
}

// Without a transaction, only the commit before a batch says where to look for its records.
func TestInterruptedBatchResumesAfterUpgradeAndRollback(t *testing.T) {
	eachMove(t, since("1.2.0"), func(t *testing.T, from, to version) {
		d := from.deployFake(t, 2, "")
		d.resumeInterrupted(from, to, func() (undo func()) {
			var refusing atomic.Bool
			refusing.Store(true)
			b := d.fake()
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
	})
}

// resumeInterrupted requires that one version finishes the other's interrupted replay, and repeats nothing.
func (d *deployment) resumeInterrupted(from, to version, refuseCommits func() (undo func())) {
	const n = 200
	var want []string
	var id string
	d.stored(from, func() {
		want = d.deadLetters("Timeout", n)
		id = d.interruptReplay(from, n, refuseCommits)
	}, &want, &id)

	done := decode[replay](d.t, d.cli(to, "dlq", "replay", "--resume", id, "--yes", "-o", "json"))

	require.Equal(d.t, replay{ID: id, State: "done", Selected: n, Sent: n}, done)
	d.requireDelivered(d.name, want)
}
