package pending

import (
	"bytes"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/sourcelog"
	"delay-scheduler/service/recordview/contentfilter"
)

// Filter selects pending records. Fields are combined with AND, and the values of one field with OR.
type Filter struct {
	Sources []string // topics; * and ? are wildcards
	Targets []string // topics, with wildcards; the target of an invalid record is its dead-letter topic
	Key     []byte   // nil: any
	Name    []byte   // nil: any
	ID      *ID      // nil: any
	// NullKey, with an empty Key, selects records whose key is null. CutKey treats Key as a prefix.
	NullKey, CutKey bool
	// DueFrom (inclusive) and DueBefore (exclusive) limit the due time. A zero time means no limit.
	DueFrom, DueBefore time.Time
	// KeyPartitionOnly reads only the partition that the Java client's partitioner chooses for Key. It
	// misses records from other partitioners, and those written before partitions were added.
	KeyPartitionOnly bool
	// Content selects by the value and the headers. It reveals them, as Key reveals keys.
	Content contentfilter.Filter

	search        *contentSearch           // Service.snapshot sets it unless Content is empty
	numbers       *numberKeys              // set for a history by key, and for the explanation of an empty result
	accepts       func(*delay.Record) bool // if not nil, a further condition
	maxSchedules  int                      // manage.Selection.MaxFound
	reportsHidden bool                     // the caller reports the sources that the ACLs hide, so only finding none is an error
}

func (f *Filter) validate() error {
	switch {
	case slices.Contains(f.Sources, ""), slices.Contains(f.Targets, ""):
		return invalidf("a source or target is empty: give a topic name or a pattern")
	case f.Name != nil && (len(f.Name) == 0 || len(f.Name) > delay.MaxName):
		return invalidf("the name has %d bytes: a name has 1 to %d", len(f.Name), delay.MaxName)
	case f.KeyPartitionOnly && (f.Key == nil || f.NullKey || f.CutKey):
		return invalidf("reading only the key's partition needs a key that is whole and not null")
	case !f.DueFrom.IsZero() && !f.DueBefore.IsZero() && !f.DueFrom.Before(f.DueBefore):
		return invalidf("the due range from %s to %s is empty: its start must be before its end", utc(f.DueFrom), utc(f.DueBefore))
	}
	return nil
}

// IsEmpty reports whether the filter selects every record.
func (f *Filter) IsEmpty() bool { return len(f.Sources) == 0 && f.Name == nil && !f.describesRecord() }

// describesRecord reports whether the filter has conditions other than source and delay-name. If so, a cancel
// by name is unsafe, because it could hit a newer record that has the name but fails the other conditions.
func (f *Filter) describesRecord() bool {
	return len(f.Targets) > 0 || f.ID != nil || f.Key != nil || !f.DueFrom.IsZero() || !f.DueBefore.IsZero() || !f.Content.IsEmpty()
}

func (f *Filter) hasKey(key []byte) bool {
	switch {
	case f.Key == nil:
		return true
	case f.NullKey || key == nil:
		return f.NullKey && key == nil
	case f.CutKey:
		return bytes.HasPrefix(key, f.Key)
	}
	return bytes.Equal(key, f.Key)
}

// hasID reports whether a record has the filter's delay-id, if one is set. It compares only the
// offset and timestamp, because Service.snapshot has already selected the topic and partition.
func (f *Filter) hasID(rec *delay.Record) bool {
	return f.ID == nil || sourcelog.OriginOf(rec) == sourcelog.Origin{Offset: f.ID.First.Offset, Timestamp: f.ID.Timestamp}
}

func (f *Filter) hasName(name []byte) bool { return f.Name == nil || bytes.Equal(name, f.Name) }

func (f *Filter) hasRequest(due int64, target string) bool {
	return (f.DueFrom.IsZero() || due >= f.DueFrom.UnixMilli()) && (f.DueBefore.IsZero() || due < f.DueBefore.UnixMilli()) &&
		matchesAny(f.Targets, target)
}

func matchesAny(globs []string, topic string) bool {
	return len(globs) == 0 || slices.ContainsFunc(globs, func(glob string) bool { return delay.MatchGlob(glob, topic) })
}

func utc(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }
