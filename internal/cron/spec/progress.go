package spec

import (
	"cmp"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"
	"time"
)

const (
	// ProgressPrefix begins the metadata of a schedule partition's commit.
	ProgressPrefix = "sch1"
	// MaxDowntimes is the most entries in WrittenRuns.Downtimes.
	MaxDowntimes = 16
)

// ErrNewerProgress means that a later release wrote the commit.
var ErrNewerProgress = errors.New("the commit has the format of a later release: upgrade this process")

// WrittenRuns says up to which time a partition's runs are written. It is stored as the metadata of the runner's commit. The
// committed offset is not a read position: it says that all invalid schedule records below it are dead-lettered.
type WrittenRuns struct {
	// TopicID is the schedule topic's id. A commit with another id, such as one mirrored from another cluster, is ignored.
	TopicID string `json:"id"`
	// Began is when a runner first started on the partition and found no commit. No runs are written for earlier times.
	Began int64 `json:"began"`
	// Time is the scheduled time up to which every run is written or skipped.
	Time int64 `json:"time"`
	// Step is set while the runs after Time are partly written.
	Step *Step `json:"step,omitempty"`
	// Writing is the time since which runs may have been written that the commit lacks. It is 0 after a clean stop and under
	// exactly-once. Release 1.2.0 drops it.
	Writing int64 `json:"writing,omitempty"`
	// Downtimes lists the latest periods without a running scheduler in which a run was skipped, oldest first.
	Downtimes []Downtime `json:"down,omitempty"`
	// Gap is set if the runner began without a commit, although runs may have been written before, or if compaction may have removed runs.
	Gap *Gap `json:"gap,omitempty"`
	// Refusals lists the schedule records that were over a limit.
	Refusals Refusals `json:"refused,omitzero"`
	// Offsets is nil in a commit that a release before 1.1.0 stored. Copies share it, so replace it to change it.
	Offsets *Offsets `json:"offsets,omitempty"`

	counter *Counter // a cache for History, shared by copies of this value
}

// Offsets says which records of the partition a runner has finished with.
type Offsets struct {
	// The new schedules among the records in [Began, First) have had their first run (Outcome.First). Earlier ones never get it.
	Began, First int64
	// Repair is the first record that may need a repair; see Ledger.Apply.
	Repair int64
	// Exact is the first record whose first run surely followed today's rule. Release 1.1.0 skips more of them, and drops this field.
	Exact int64
}

// MarshalJSON writes an array, which fits the lowest commit.metadata_limit.
func (o *Offsets) MarshalJSON() ([]byte, error) {
	return json.Marshal([]int64{o.Began, o.First, o.Repair, o.Exact})
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *Offsets) UnmarshalJSON(text []byte) error {
	o.Exact = math.MaxInt64
	err := json.Unmarshal(text, &[...]*int64{&o.Began, &o.First, &o.Repair, &o.Exact})
	o.Exact = min(o.Exact, o.First)
	return err
}

// Below returns o for a log that ends at the offset end. New records reuse the offsets of a truncated log.
func (o *Offsets) Below(end int64) *Offsets {
	return &Offsets{Began: min(o.Began, end), First: min(o.First, end), Repair: min(o.Repair, end), Exact: min(o.Exact, end)}
}

// OffsetsOr returns p.Offsets. If the commit has none, everything below its offset is finished.
func (p *WrittenRuns) OffsetsOr(committed int64) *Offsets {
	return cmp.Or(p.Offsets, &Offsets{Began: committed, First: committed, Repair: committed})
}

// Step records how far a runner has got with writing the runs in the period (WrittenRuns.Time, Until]. They are written for every
// schedule whose name has a hash of at most Hash.
type Step struct {
	Until int64  `json:"until"`
	Hash  uint64 `json:"hash,string"`
	// Missed says that these runs were missed during a downtime, so schedule-missed decides which are sent.
	Missed bool `json:"missed,omitempty"`
}

// Downtime is a period (From, To] in which no runs were written. Each schedule's schedule-missed header decided which of the
// missed runs were sent afterwards.
type Downtime struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Gap is a period (From, To] whose runs may be missing, because no commit said which were written. From is the last run that is
// known to be written, or 0 if none is.
type Gap struct {
	From int64 `json:"from,omitempty"`
	To   int64 `json:"to"`
	// Stop is set instead of From if the runner has continued from a commit with this time. Only the runs of versions that compaction
	// has removed since are then missing.
	Stop int64 `json:"stop,omitempty"`
}

// MayHideOriginalOf reports whether a record with this append time may be a rewrite that only looks new, because compaction has
// removed the records before it. g may be nil.
func (g *Gap) MayHideOriginalOf(written int64) bool {
	return g != nil && g.Stop > 0 && written < g.To-CompactionLag.Milliseconds()
}

// Describe says what happened and what to do, for the operator.
func (g *Gap) Describe() string {
	advice := "see what the targets got, and send a run that is still needed with scheduler schedules trigger NAME --for TIME"
	if g.To-max(g.From, g.Stop) > CompactionLag.Milliseconds() {
		advice += "; pause again any schedule that an operator had paused and an application wrote meanwhile"
	}
	if g.Stop > 0 {
		return "first runs, and runs after " + time.UnixMilli(g.Stop).UTC().Format(time.RFC3339) + ", may be missing for schedules that were written or deleted between then and " +
			time.UnixMilli(g.To).Add(-CompactionLag).UTC().Format(time.RFC3339) + ", because no scheduler ran before Kafka compacted their records: " + advice
	}
	period := "up to " + time.UnixMilli(g.To).UTC().Format(time.RFC3339)
	if g.From > 0 {
		period = "after " + time.UnixMilli(g.From).UTC().Format(time.RFC3339) + " and " + period
	}
	return "runs " + period + " may be missing, as may the first runs of schedules written then, because the group had no usable commit, " +
		"and schedule-missed does not apply to them: " + advice
}

// Encode returns the commit metadata.
func (p *WrittenRuns) Encode() string {
	text, _ := json.Marshal(p) // Marshalling strings and numbers cannot fail.
	return ProgressPrefix + string(text)
}

// ProgressVariant returns commit metadata with n spaces at its end, which JSON ignores. It implements group.Options.Variant.
func ProgressVariant(metadata string, n int) string {
	if !strings.HasPrefix(metadata, ProgressPrefix+"{") {
		return metadata
	}
	return strings.TrimRight(metadata, " ") + strings.Repeat(" ", n)
}

// Compare returns a positive number if p has written more of the partition's runs than other, and a negative one if fewer.
func (p *WrittenRuns) Compare(other *WrittenRuns) int {
	ours := cmp.Or(p.Step, &Step{})
	theirs := cmp.Or(other.Step, &Step{})
	return cmp.Or(cmp.Compare(p.Time, other.Time), cmp.Compare(ours.Until, theirs.Until), cmp.Compare(ours.Hash, theirs.Hash))
}

// ReadProgress parses commit metadata. It returns nil if a runner did not write it for the topic with this id.
func ReadProgress(metadata, topicID string) (*WrittenRuns, error) {
	text, ours := strings.CutPrefix(metadata, ProgressPrefix+"{")
	if !ours {
		if len(metadata) > 3 && metadata[:3] == ProgressPrefix[:3] && metadata[3] >= '1' && metadata[3] <= '9' {
			return nil, ErrNewerProgress
		}
		return nil, nil
	}
	p := &WrittenRuns{counter: &Counter{}}
	if json.Unmarshal([]byte("{"+text), p) != nil || p.TopicID != topicID || p.Time <= 0 || p.Step != nil && p.Step.Until <= p.Time {
		return nil, nil
	}
	return p, nil
}

// History returns the scheduled time of a schedule's last run up to now (0 if there is none), and how many runs were skipped in
// p.Downtimes and p.Gap. It ignores runs before the argument since, which is when the timing t took effect.
func (p *WrittenRuns) History(t *Timing, since, now int64, maxMissed int) (last, skipped int64) {
	counter := cmp.Or(p.counter, &Counter{})
	if g := p.Gap; g != nil && g.From > 0 {
		skipped = counter.Between(t, max(since, g.From), min(g.To, now), 0).Total
	}
	since = max(since, p.Began)
	keep := int64(t.Missed().Keeps(maxMissed))
	last, _ = t.Last(since, min(p.Time, now))
	for _, d := range slices.Backward(p.Downtimes) {
		skipped += max(counter.Between(t, max(since, d.From), d.To, 0).Total-keep, 0)
		if keep == 0 && last > d.From && last <= d.To {
			last, _ = t.Last(since, d.From)
		}
	}
	return last, skipped
}
