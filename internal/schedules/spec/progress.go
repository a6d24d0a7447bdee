package spec

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	progressPrefix = "sch1"
	// MaxDowntimes is how many downtimes a commit lists.
	MaxDowntimes = 16
)

// ErrNewerProgress means that a later release wrote the commit.
var ErrNewerProgress = errors.New("the commit has the format of a later release: upgrade this process")

// Progress is the metadata of the runner's commit for one partition. The commit's offset says up to where invalid
// versions are dead-lettered.
type Progress struct {
	// TopicID is the schedule topic's id. A commit with another id, such as a mirrored one, counts as none.
	TopicID string `json:"id"`
	// Began is when the runner started on the partition without a commit. There are no earlier runs.
	Began int64 `json:"began"`
	// Time is the nominal time up to which every run is written or skipped.
	Time int64 `json:"time"`
	// Step is set while the runs after Time are partly written.
	Step *Step `json:"step,omitempty"`
	// Downtimes lists the latest downtimes in which a run was skipped, oldest first.
	Downtimes []Downtime `json:"down,omitempty"`

	counter *Counter // for History; copies share it
}

// Step says that the runs in (Progress.Time, Until] are done for the schedules whose Hash is at most Hash.
type Step struct {
	Until int64  `json:"until"`
	Hash  uint64 `json:"hash,string"`
	// Missed is set if the step is a downtime.
	Missed bool `json:"missed,omitempty"`
}

// Downtime is a period (From, To] to whose runs schedule-missed was applied.
type Downtime struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// Encode returns the commit metadata.
func (p *Progress) Encode() string {
	text, _ := json.Marshal(p) // Marshalling strings and numbers cannot fail.
	return progressPrefix + string(text)
}

// ReadProgress parses commit metadata. It returns nil if a runner did not write it for the topic with this id.
func ReadProgress(metadata, topicID string) (*Progress, error) {
	text, ours := strings.CutPrefix(metadata, progressPrefix+"{")
	if !ours {
		if len(metadata) > 3 && metadata[:3] == progressPrefix[:3] && metadata[3] >= '1' && metadata[3] <= '9' {
			return nil, ErrNewerProgress
		}
		return nil, nil
	}
	p := &Progress{counter: &Counter{}}
	if json.Unmarshal([]byte("{"+text), p) != nil || p.TopicID != topicID || p.Time <= 0 || p.Step != nil && p.Step.Until <= p.Time {
		return nil, nil
	}
	return p, nil
}

// History returns the nominal time of a schedule's last run up to now, or 0, and how many of its runs the listed
// downtimes skipped. since is the append time of the first of its latest consecutive versions with an Equal timing.
func (p *Progress) History(t *Timing, since, now int64, maxMissed int) (last, skipped int64) {
	since, keep := max(since, p.Began), int64(t.missed.Keeps(maxMissed))
	counter := cmp.Or(p.counter, &Counter{})
	last, _ = t.Last(since, min(p.Time, now))
	for _, d := range slices.Backward(p.Downtimes) {
		skipped += max(counter.Between(t, max(since, d.From), d.To, 0).Total-keep, 0)
		if keep == 0 && last > d.From && last <= d.To {
			last, _ = t.Last(since, d.From)
		}
	}
	return last, skipped
}

// Quota applies schedules.max_count and schedules.max_bytes to the versions of one partition, in the log's order.
// For each record, first Release the name's previous version if that was admitted, then Admit a valid new one.
type Quota struct {
	MaxCount     int
	MaxBytes     int64
	count, bytes int64
}

// Admit counts a version of the given Definition.Size, or returns why it is over a limit and has no runs.
func (q *Quota) Admit(size int) error {
	switch {
	case q.count >= int64(q.MaxCount):
		return fmt.Errorf("the partition already has schedules.max_count (%d) schedules: raise it, or delete some and write this one again", q.MaxCount)
	case q.bytes+int64(size) > q.MaxBytes:
		return fmt.Errorf("the partition's schedules would exceed schedules.max_bytes (%d): raise it, or delete some and write this one again", q.MaxBytes)
	}
	q.count, q.bytes = q.count+1, q.bytes+int64(size)
	return nil
}

// Release undoes Admit.
func (q *Quota) Release(size int) { q.count, q.bytes = q.count-1, q.bytes-int64(size) }
