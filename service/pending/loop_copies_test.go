package pending

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler"
)

// These tests are about copies whose originals Kafka has deleted, or whose verdicts are lost.

func withCarry(t *testing.T, f func(m *loopModel)) {
	synctest.Test(t, func(t *testing.T) {
		m := &loopModel{loopCluster: &loopCluster{}, t: t, r: rand.New(rand.NewPCG(1, 1))}
		m.source = scheduler.Source{Rules: &delay.Rules{MaxDelay: time.Hour}, Carry: true}
		m.progress.latest.Offset = -1
		m.sentWithin(3 * 365 * 24 * time.Hour)
		f(m)
	})
}

func (m *loopModel) timer(seconds int, more ...delay.Header) delay.Record {
	return m.append([]byte("k"), nil, append(more, header(delay.HeaderTargetTopic, "t"), header(delay.HeaderDelayMS, fmt.Sprint(seconds*1000)))...)
}

func (m *loopModel) carry(original delay.Record) delay.Record {
	out := delay.CopyOf(&original, modelID)
	return m.append(out.Key, out.Value, out.Headers...)
}

func (m *loopModel) deleteThrough(last delay.Record) {
	m.records = m.records[last.Offset+1-m.start:]
	m.start = last.Offset + 1
}

func (m *loopModel) runFor(d time.Duration) (sent []int64) {
	s := m.startScheduler(m.t)
	defer s.Stop()
	return m.sentWithin(d)
}

// requirePending checks both what a scan lists and what the next scheduler sends.
func (m *loopModel) requirePending(records ...delay.Record) {
	var want []int64
	for _, rec := range records {
		want = append(want, rec.Offset)
	}
	listed, _ := m.scan()
	require.Equal(m.t, want, m.runFor(loopMaxDelay*time.Millisecond), "sent")
	require.Equal(m.t, want, listed, "listed")
}

func TestSecondCopyOfDeletedRecordIsNotPending(t *testing.T) {
	withCarry(t, func(m *loopModel) {
		m.timer(15) // keeps the committed offset below the original
		original := m.timer(15)
		first := m.carry(original)
		m.runFor(3 * time.Second)
		m.carry(original)
		m.deleteThrough(original)
		m.requirePending(first)
	})
}

func TestCopyOfRejectedCopyIsNotPendingAfterCommitHasExpired(t *testing.T) {
	withCarry(t, func(m *loopModel) {
		original := m.timer(15)
		accepted := m.carry(original)
		rejected := m.carry(original)
		m.runFor(3 * time.Second)
		m.expireCommit(func() bool { return false })
		next := m.carry(accepted)
		m.carry(rejected)
		m.deleteThrough(rejected)
		m.requirePending(next)
	})
}

// replaceByCopies leaves only the copies of a timer and of its replacement, which is due after 5 s, behind another timer.
func (m *loopModel) replaceByCopies() (other, replacement delay.Record) {
	name := header(delay.HeaderDelayName, "n")
	older := m.timer(15, name)
	newer := m.timer(5, name)
	other = m.timer(18)
	m.carry(older)
	m.deleteThrough(newer)
	return other, m.carry(newer)
}

func TestCopyOfReplacedRecordIsNotPendingAfterRestart(t *testing.T) {
	withCarry(t, func(m *loopModel) {
		other, replacement := m.replaceByCopies()
		require.Empty(m.t, m.runFor(3*time.Second))
		m.requirePending(other, replacement)
	})
}

func TestCopyOfReplacedRecordStaysReplacedOnceReplacementIsSent(t *testing.T) {
	withCarry(t, func(m *loopModel) {
		other, replacement := m.replaceByCopies()
		require.Equal(m.t, []int64{replacement.Offset}, m.runFor(8*time.Second))
		m.requirePending(other)
	})
}

// A record that is due after its deadline shows only when it is read that another group has dead-lettered it.
func TestCopyDoesNotReplaceRecordThatAnotherGroupHasCompleted(t *testing.T) {
	withCarry(t, func(m *loopModel) {
		other := m.timer(19)
		lastSent := m.timer(4) // The first hold ends at its due time.
		m.runFor(3 * time.Second)
		ours := m.progress.latest
		m.sentWithin(2 * time.Second)
		original := m.timer(15, header(delay.HeaderDelayExpiresAt, fmt.Sprint(time.Now().Add(time.Second).UnixMilli())))
		require.Equal(m.t, []int64{lastSent.Offset, original.Offset}, m.runFor(3*time.Second))
		theirs := m.progress.latest
		m.traces.Others = []evidence.OtherCommit{{Group: "other", Offset: theirs.Offset, Metadata: theirs.Metadata}}
		m.progress.latest = ours
		m.carry(original)
		m.requirePending(other)
	})
}
