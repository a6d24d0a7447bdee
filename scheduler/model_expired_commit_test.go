package scheduler

import (
	"fmt"
	"testing"
	"time"

	"delay-scheduler/internal/offset/evidence"
)

// letCommitExpire ends the process, cleanly or not, and leaves the next one only a checkpoint.
func (m *writeModel) letCommitExpire() {
	end, ok := m.endBeforeLoss()
	if !ok {
		return
	}
	m.expireCommit(end.traces)
	facts := claimFacts(m.group.tracedClaim(), m.exactlyOnce)
	restored := facts.ExpiredCommit() != nil
	drained := end.traces.Checkpoint.Drained
	m.t.Logf("%d: the commit has expired; restored %t, drained %t", nowMilli(), restored, drained)
	if !m.losesProgress && drained && !restored && m.lostVerdicts.IsExact() {
		m.t.Fatal("the checkpoint of a clean stop is unusable")
	}
	switch {
	case !restored, m.losesProgress: // The progress records may be gone by the next start.
		m.allowRepeats(0)
	case !drained:
		m.allowRepeats(end.checkpointAt - checkpointLag.Milliseconds())
	case m.exactlyOnce, m.switches: // Records are held, and sending them repeats none.
		m.decideAt = max(m.decideAt, nowMilli()+m.millis(20_000).Milliseconds())
	}
	m.produce(m.r.IntN(200))
	m.after(time.Millisecond + m.millis(3000))
	m.begin()
}

// checkpointLag is how long before a commit a record can have been sent without being in it.
const checkpointLag = 2300 * time.Millisecond

// processEnd is what a process has left when its commit is lost.
type processEnd struct {
	earlier      storedCommit // an older commit
	traces       *evidence.Traces
	checkpointAt int64 // the checkpoint is at least as new
}

func TestExpiredCommitsSurviveRandomFaults(t *testing.T) {
	slow(t)
	const copiesCancelledRecordBeyondFullIndex, truncatesDuringHold, resetsInDoubt = 10020, 34536, 46447
	drawn := writeSeeds(t)
	for i, seed := range append(drawn, copiesCancelledRecordBeyondFullIndex, truncatesDuringHold, resetsInDoubt) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(_ *testing.T, w *harness) {
				carry := drawCarry(seed, seed%8 < 4)
				if i < len(drawn) {
					w.drawSettings(seed)
				} else {
					carry = min(carry, carryAll)
				}
				m := newWriteModel(w, seed, seed%4 >= 2, carry)
				m.losesCommits = true
				m.onlyExpiry = true
				m.run()
			})
		})
	}
}
