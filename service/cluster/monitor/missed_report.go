package monitor

import (
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/cluster/placement"
)

const (
	// missedSettle is how long a suspect goes unreported. A producer may send one cancel to several partitions, and the one in the
	// right partition needs time to arrive and take effect.
	missedSettle = time.Second
	// maxReported is how many suspects of a topic are fetched only for the report. This many are enough to diagnose the cause.
	maxReported = 16
	// missedReportedFor is how long the health check keeps reporting a cancel that went to the wrong partition, counted from when
	// its record was sent.
	missedReportedFor = 10 * time.Minute
)

// settle notes that a suspect's record is still pending, although a cancel in its own partition would have ended it by now.
func (s *suspect) settle(p *ownPartition, now time.Time) {
	s.settled = s.settled || now.Sub(s.found) >= missedSettle && p.Position >= s.readTo
}

// end notes that a suspect's record is no longer pending. It stays in the report if it was due, and no repair was written.
func (t *watchedTopic) end(s *suspect, now time.Time) {
	unrepaired := s.proof != unfetched && s.settled && s.written.IsZero()
	wasDue := !now.Add(wall.Offset()).Before(s.due)
	if unrepaired && wasDue && len(t.sent) < maxReported {
		s.sent = now
		t.sent = append(t.sent, s)
	}
}

// missed returns the topic's fetched suspects that have no repair, those with a pending record first.
func (t *watchedTopic) missed() []*suspect {
	var list []*suspect
	for _, p := range t.named() {
		for _, s := range p.suspects {
			if s.proof != unfetched && s.written.IsZero() {
				list = append(list, s)
			}
		}
	}
	return append(list, t.sent...)
}

func (m *missedMonitor) report() {
	var list []kafkaio.Trouble
	for _, t := range m.topics {
		if detail := t.describe(); detail != "" {
			list = append(list, kafkaio.Trouble{Reason: reasonMissedCancel, Subject: t.name, Detail: detail})
		}
	}
	m.reported.Store(&list)
}

// describe returns the health message about the topic's missed cancels, or "" if there are none. The message has no record key or
// delay-name, because those may be confidential.
func (t *watchedTopic) describe() string {
	misses := slices.DeleteFunc(t.missed(), func(s *suspect) bool { return !s.settled })
	if len(misses) == 0 {
		return ""
	}
	var pairs []placement.Pair
	for _, s := range misses[:min(len(misses), maxReported)] {
		pairs = append(pairs, placement.Pair{Key: s.Key, A: s.record.Partition, B: s.at.Partition})
	}
	s := misses[0]
	what := "cancel"
	state := "is still pending"
	if s.kind == delay.Replaces {
		what = "replacement"
	}
	if !s.sent.IsZero() {
		state = "may have been sent"
	}
	return fmt.Sprintf("%s: the %s at %s was meant for %s, which %s. It cannot be repaired: %s. "+
		"Others are likely: see docs/guides/producers.md#missed-cancels", placement.Cause(pairs, t.count), what, s.at, s.record, state, t.obstacle(s))
}

// obstacle says why a suspect has no repair.
func (t *watchedTopic) obstacle(s *suspect) string {
	switch {
	case t.access.denied:
		return "the scheduler lacks the Write ACL on the topic"
	case s.failure != nil:
		return s.failure.Error()
	case !s.appendTime:
		return "the topic's message.timestamp.type is not LogAppendTime"
	}
	return "the brokers' timestamps do not show it to be over 1 s newer"
}
