package decide

import "delay-scheduler/delay"

// ForeignAfter is how many records without scheduler headers show that a partition belongs to another program.
const ForeignAfter = 1000

// Head says whose records a partition begins with. It matters if there is no commit, and only a pattern matches the topic.
type Head struct {
	Ours      bool // a record has scheduler headers
	Framework bool // a record before it is another framework's retry
	// FrameworkBelow is the offset of our first record if both are true, and otherwise 0.
	FrameworkBelow int64
}

// Add examines the next records, and reports whether the partition is ours.
func (h *Head) Add(rules *delay.Rules, records ...delay.Record) bool {
	for i := 0; i < len(records) && !h.Ours; i++ {
		rec := &records[i]
		h.Ours = rules.MeantForUs(rec.Headers)
		switch {
		case !h.Ours:
			h.Framework = h.Framework || rules.OfOtherFramework(rec.Headers)
		case h.Framework:
			h.FrameworkBelow = rec.Offset
		}
	}
	return h.Ours
}
