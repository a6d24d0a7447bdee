package manage

import (
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/recordview/contentfilter"
)

// shownDeletions is how many of its latest deletions a topic keeps.
const shownDeletions = 10

// Deletion is a schedule's tombstone that compaction has not removed yet.
type Deletion struct {
	Topic  string       `json:"topic"`
	At     time.Time    `json:"at"`
	Change *audit.Entry `json:"change,omitempty"` // nil if a producer wrote it
}

// Deletions returns those of the names in Selection.Keys, by topic and time. The schedules may have been written again since.
func (f *Found) Deletions() (all []Deletion) {
	for _, t := range f.topics {
		all = append(all, t.deletions...)
	}
	return all
}

// noteDeletion takes a record that the stream has applied or left out. existed says whether its schedule was in force before.
func (st *stream) noteDeletion(ctx context.Context, rec *delay.Record, existed bool) {
	if rec.Value != nil || len(st.selector.keys) == 0 || st.partition.versions[string(rec.Key)] != nil {
		return
	}
	// Compaction may have left only the tombstone. A further one deletes nothing.
	if !existed && st.sawDeletion {
		return
	}
	if result, _ := st.selector.matchKey(ctx, rec); result != contentfilter.Match { // Ignore the error: a deletion is only a detail.
		return
	}
	st.sawDeletion = true
	d := Deletion{Topic: st.topic.name, At: safejson.Time(rec.Timestamp).UTC()}
	if changes := st.service.maskedChanges(audit.Of(rec.Headers)); changes != nil {
		d.Change = &changes[len(changes)-1]
	}
	t := st.topic
	t.deletions = append(t.deletions, d)
	slices.SortStableFunc(t.deletions, func(a, b Deletion) int { return a.At.Compare(b.At) })
	t.deletions = t.deletions[max(0, len(t.deletions)-shownDeletions):]
}
