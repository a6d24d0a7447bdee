package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

// lostCommit is a loss of the group's commit. What was sent before may be repeated only once the operator decides so.
type lostCommit struct {
	at, decideAt int64
	since        int64 // a checkpoint has the records that were sent before
}

// endBeforeLoss stops or crashes the process, unless it has no checkpoint yet or holds records.
func (m *writeModel) endBeforeLoss() (end processEnd, ok bool) {
	m.stopZombies()
	m.calm()
	m.after(2 * time.Second)
	if len(m.s.Checkpoints()) == 0 || m.status().Held != nil {
		return end, false
	}
	end = processEnd{earlier: m.group.save(), traces: m.latestCheckpoint(), checkpointAt: nowMilli()}
	m.produce(m.r.IntN(200))
	m.after(m.millis(2000))
	if m.onlyExpiry { // After a crash, the checkpoint lacks these.
		m.cancelByPosition()
		m.advanceChanges()
		m.after(m.millis(1000))
		m.readReceipts()
		m.advanceChanges()
	}
	crash := m.r.IntN(3) == 0
	if !crash {
		<-m.stopping(3 * time.Second)
		end.traces = m.latestCheckpoint()
	}
	m.ending(crash)
	m.crash()
	clear(m.controls) // Their clients time out.
	m.commands = nil
	m.lostVerdicts = m.committedSet()
	return end, true
}

// loseCommit ends the process and takes its commit away in one of the ways that leave a trace. It moves no offset forward, because
// that skips records on purpose.
func (m *writeModel) loseCommit() {
	if m.onlyExpiry {
		m.letCommitExpire()
		return
	}
	end, ok := m.endBeforeLoss()
	if !ok {
		return
	}
	ways := slices.DeleteFunc(slices.Sorted(maps.Keys(waysToLoseCommit)), func(way string) bool { return way[:5] == "shift" })
	way := ways[m.r.IntN(len(ways))]
	m.t.Logf("%d: the commit is %s", nowMilli(), way)
	waysToLoseCommit[way](m.harness, end.earlier, end.traces)
	m.allowRepeats(0)
	m.after(time.Millisecond + m.millis(3000))
	m.begin()
}

// allowRepeats notes a lost commit, after which the operator's decision may repeat the records that were sent since a time.
func (m *writeModel) allowRepeats(since int64) {
	m.markUnjudgedCopies()
	m.decideAt = max(m.decideAt, nowMilli()+m.millis(20_000).Milliseconds())
	m.lostCommits = append(m.lostCommits, lostCommit{since: since, at: nowMilli(), decideAt: m.decideAt})
}

// markUnjudgedCopies marks the records with a copy of which no trace says whether it was accepted. Such a copy stays pending
// if in doubt, even if it had raced a delivery, a cancel or another copy.
func (m *writeModel) markUnjudgedCopies() {
	facts := claimFacts(m.group.tracedClaim(), m.exactlyOnce)
	facts.FirstWritten = time.Now()
	facts.LogStart = m.topic.logEnd() // It can still advance before an owner reads the verdicts.
	verdicts := evidence.Decide(facts).Verdicts
	m.topic.change(func() {
		for i := range m.topic.records {
			c, err := delay.ReadCopy(&m.topic.records[i])
			if _, known := verdicts.EarlierVerdictOn(m.topic.records[i].Offset); err == nil && !known {
				m.markUnjudged(m.records[c.First], m.topic.records[i].Offset)
			}
		}
	})
}

func (m *writeModel) markUnjudged(rec *producedRecord, copyAt int64) {
	// An old version can take the place of a later copy, and retention can then delete it before it is carried again.
	if m.byAge && !rec.unjudged {
		rec.exposedAt = nowMilli()
	}
	rec.unjudged = true
	if verdict, _ := m.lostVerdicts.VerdictOn(copyAt); verdict != offset.CopyAccepted {
		rec.raced = append(rec.raced, racedCopy{offset: copyAt, lostAt: nowMilli()})
	}
}

// repeatsAfterLostCommit reports whether a lost commit explains a duplicate.
func (l *verifier) repeatsAfterLostCommit(first, second sent) bool {
	return slices.ContainsFunc(l.lostCommits, func(lost lostCommit) bool {
		forgotten := lost.since <= first.at.UnixMilli() && first.at.UnixMilli() <= lost.at
		return forgotten && second.at.UnixMilli() >= lost.decideAt
	})
}

func TestLostCommitsSurviveRandomFaults(t *testing.T) {
	slow(t)
	const passesOtherGroupsSegments = 10186
	drawn := writeSeeds(t)
	for i, seed := range append(drawn, passesOtherGroupsSegments) {
		exactlyOnce, carry := seed%4 >= 2, drawCarry(seed, seed%8 < 4)
		if i >= len(drawn) {
			carry = min(carry, carryAll)
		}
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			withHarness(t, func(_ *testing.T, w *harness) {
				if i < len(drawn) {
					w.drawSettings(seed)
				}
				m := newWriteModel(w, seed, exactlyOnce, carry)
				m.losesCommits = true
				m.run()
			})
		})
	}
}
