package scheduler

import (
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
)

// changeCommand is one operator's release or reschedule. It works from the records that it listed at first, however outdated.
type changeCommand struct {
	request int64
	listed  []delay.Record
	changes []*change // nil until the first request is answered
}

// beginChange lists random originals and copies, whatever their state, and appends the first verdict request.
func (m *writeModel) beginChange() {
	c := &changeCommand{}
	m.topic.change(func() {
		recent := []int{100, 400, 4000}[m.r.IntN(3)] / m.sparse
		for _, r := range m.topic.records[max(len(m.topic.records)-recent, 0):] {
			if rec := m.records[firstOffset(r.Value)]; rec != nil && !rec.refused && m.r.IntN(recent) < 20 {
				c.listed = append(c.listed, r)
			}
		}
	})
	c.request = m.requestVerdicts()
	m.commands = append(m.commands, c)
}

// advanceChanges does the next step of each command whose request the commit answers.
func (m *writeModel) advanceChanges() {
	set := m.committedSet()
	m.commands = slices.DeleteFunc(m.commands, func(c *changeCommand) (done bool) {
		switch {
		case !set.Answers(c.request):
			return false
		case c.changes != nil:
			for _, change := range c.changes {
				if change.accepted(set) {
					m.changed++
				}
			}
			return true
		case len(c.listed) == 0, !set.HasRoomForCopies(m.metadataLimit):
			return true
		}
		require.LessOrEqual(m.t, len(c.listed), offset.MaxCopiesPerRequest)
		for _, r := range c.listed {
			wait := m.millis([]int{1, 1, 2000, 100_000}[m.r.IntN(4)])
			c.changes = append(c.changes, m.writeChange(r, wait))
		}
		c.request = m.requestVerdicts()
		return false
	})
}

// dueOf returns the due time under which a record was sent, or describes how the send contradicts the record's changes.
func (l *verifier) dueOf(s sent, rec *producedRecord) (due int64, fault string) {
	due, asked := rec.due, rec.due == s.due
	for _, c := range rec.changes {
		// A copy that is due after it expires is dead-lettered when it is read, not at its due time.
		matches := c.due == s.due || c.due > rec.expires && s.target == "dlq"
		unconfirmed := s.at.UnixMilli() < c.acceptedAt
		switch {
		case s.offset < c.offset:
			if s.at.UnixMilli() > c.acceptedAt && !l.byZombie(s) {
				return 0, "a change had been confirmed"
			}
		case c.acceptedAt != notEver && rec.byNameAt < c.writtenAt:
			return 0, "a change undid its cancel"
		// Under at-least-once, an owner may reject a change, carry and send the record, and end before it commits any of that.
		case !matches && unconfirmed && l.mayRepeat(s, s):
		case c.acceptedAt != notEver:
			due, asked = c.due, matches
		// Under at-least-once, an owner may send a copy and end before it commits the verdict.
		case matches && (c.rejectedAt == notEver || l.mayRepeat(s, s)):
			due, asked = c.due, true
		}
	}
	if !asked && !rec.refused {
		return 0, "its due time is " + time.UnixMilli(s.due).String()
	}
	return due, ""
}
