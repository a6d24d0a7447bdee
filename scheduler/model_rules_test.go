package scheduler

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// ruleChanges is the state of a model whose restarts change the rules, and change them back.
type ruleChanges struct {
	right       *delay.Rules // nil: the rules never change
	undo        func()       // nil: the rules are right
	deployments []wrongDeployment
}

type wrongDeployment struct {
	at      int64
	newFrom int64 // the commit lists the pending records below this offset
}

// changeRules may give the next process wrong rules, or the right ones again.
func (m *writeModel) changeRules() {
	c := &m.ruleChanges
	switch set := m.committedSet(); {
	case c.right == nil, set == nil, !set.IsExact(), m.r.IntN(4) == 0:
	case c.undo != nil:
		c.undo()
		c.undo = nil
	default:
		c.undo = m.editRules(wrongRules[[]string{"allow", "deny", "max_delay", "max_hops"}[m.r.IntN(4)]])
		// If the right rules have not committed since the last wrong ones, they have accepted no further record.
		if set.Fingerprint&refusalsBit == 0 {
			c.deployments = append(c.deployments, wrongDeployment{at: nowMilli(), newFrom: m.positionOf(set)})
		}
	}
}

// backlogDelaysCarrying reports whether carrying is already as late as roughFor allows. With a full index, wrong rules can do that
// without a fault, because the reader must first dead-letter every new record. So can small chunks, with which the smallest
// index takes far fewer records for each scan of the log. More faults would exceed what carry promises.
func (m *writeModel) backlogDelaysCarrying() bool {
	if m.ruleChanges.undo == nil && m.scale == 0 {
		return false
	}
	committed, _, _ := m.group.committed()
	records, _, _, _ := m.topic.from(max(committed, 0))
	limit := modelRetention/2 + roughFor
	if m.source.CarryAuto {
		limit += autoCarriesLater
	}
	return len(records) > 0 && nowMilli()-records[0].Timestamp > limit.Milliseconds()
}

// positionOf returns the reading position of the group's exact commit. Set.Reached also counts the scan beyond a full index.
func (m *writeModel) positionOf(set *offset.Set) int64 {
	if info := m.progressInfo(); info != nil {
		return info.Position
	}
	allPending := offset.New(offset.Options{TopicID: set.TopicID, Start: set.Offset})
	allPending.Restore(set)
	return set.Offset + allPending.UnreadFrom(set.Offset, 0)
}

// expectation returns what may happen to a record under the rules of the process that sent it.
func (c *ruleChanges) expectation(s sent, first int64, rec *producedRecord) *producedRecord {
	why := s.message.Refusal()
	if why == nil || !why.Reason.Deferrable() {
		return rec
	}
	changed := *rec
	if delay.FailedOnSending(why.Reason, why.Detail) {
		changed.target = "picky" // As for a target that rejects it, its due time and its cancels hold.
		return &changed
	}
	dueTooLate := slices.ContainsFunc(rec.changes, func(c *change) bool { return c.due > rec.expires })
	changed.refused = rec.refused || dueTooLate || c.isNew(s, first)
	return &changed
}

func (c *ruleChanges) isNew(s sent, first int64) bool {
	for _, d := range slices.Backward(c.deployments) {
		if d.at <= s.port.opened.UnixMilli() {
			return first >= d.newFrom
		}
	}
	return false
}

func TestChangedRulesSurviveRandomFaults(t *testing.T) {
	slow(t)
	deployments := 0
	for _, seed := range writeSeeds(t) {
		for _, exactlyOnce := range []bool{false, true} {
			t.Run(fmt.Sprint("seed ", seed, " exactly-once ", exactlyOnce), func(t *testing.T) {
				withHarness(t, func(t *testing.T, w *harness) {
					w.drawSettings(seed)
					m := newWriteModel(w, seed, exactlyOnce, drawCarry(seed, seed%3 < 2))
					m.losesProgress = false
					m.ruleChanges.right = w.rules
					m.run()
					deployments += len(m.ruleChanges.deployments)
					w.after(time.Second)
					require.Zero(t, w.status().Refused)
				})
			})
		}
	}
	require.Positive(t, deployments, "the rules never changed")
}
