package progress

import (
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
)

const (
	// checkpointPoll is how soon a checkpoint is written that a reset must not miss: a partition's first, one with a lower
	// offset, and one in which a hold has begun or ended.
	checkpointPoll = time.Second
	// checkpointEvery is how often other changes are written. A checkpoint that lags only makes a reset hold
	// records that it could have sent.
	checkpointEvery = 10 * time.Minute
	// checkpointRenewal is how often unchanged checkpoints are written, so that the topic's retention leaves one.
	checkpointRenewal = 24 * time.Hour
	// flushTimeout limits each write at a stop. Nothing waits for the others, so checkpointTimeout allows for slow brokers.
	flushTimeout, checkpointTimeout = 2 * time.Second, 30 * time.Second
)

// Checkpoints writes the checkpoints of this member's partitions to the progress topic.
type Checkpoints struct {
	member  *Member
	current func() []evidence.Checkpoint

	mu        sync.Mutex // guards what follows, and is held during a write, so that checkpoints are written in order
	written   map[Source]evidence.Checkpoint
	writtenAt time.Time
	failing   bool
}

// NewCheckpoints returns the member's Checkpoints. current is scheduler.Scheduler.Checkpoints.
func NewCheckpoints(m *Member, current func() []evidence.Checkpoint) *Checkpoints {
	return &Checkpoints{member: m, current: current}
}

// Run writes checkpoints until ctx ends.
func (c *Checkpoints) Run(ctx context.Context) {
	for wait.Sleep(ctx, checkpointPoll) {
		c.writeIfDue(ctx)
	}
}

// Flush writes the checkpoints at once. Call it after the last commits of a stop. It reports whether all were written, and are
// those of a clean stop.
func (c *Checkpoints) Flush(ctx context.Context) (clean bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.current()
	drained := 0
	for _, one := range all {
		if one.Drained {
			drained++
		}
	}
	if drained > 0 { // Another partition may have used up the time for the drain.
		ctx = context.WithoutCancel(ctx)
	}
	c.write(ctx, all, flushTimeout)
	return !c.failing && drained == len(all)
}

func (c *Checkpoints) writeIfDue(ctx context.Context) {
	if c.member.Creating() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.current()
	if len(all) < len(c.written) { // Another owner may write the checkpoints of a partition that has moved.
		c.written = keep(c.written, all)
	}
	if c.due(all) {
		c.write(ctx, all, checkpointTimeout)
	}
}

// write stores the checkpoints. The caller holds mu.
func (c *Checkpoints) write(ctx context.Context, all []evidence.Checkpoint, timeout time.Duration) {
	stored := slices.Clone(all)
	for i := range stored {
		stored[i].StateTopic = c.member.config.StateTopic()
	}
	err := appendCheckpoints(ctx, c.member, c.member.config.Group.ID, stored, timeout)
	if err != nil && !c.failing && ctx.Err() == nil {
		c.member.log.Warn("checkpoints cannot be written: if the commits expire or are reset, more records may be held", zap.Error(err))
	}
	c.failing = err != nil
	if c.failing {
		return
	}
	c.written = make(map[Source]evidence.Checkpoint, len(all))
	for _, one := range all {
		c.written[sourceOf(one)] = one
	}
	c.writtenAt = time.Now()
}

func sourceOf(c evidence.Checkpoint) Source { return Source{c.Topic, c.Partition} }

// keep returns the entries of written for the partitions in all.
func keep(written map[Source]evidence.Checkpoint, all []evidence.Checkpoint) map[Source]evidence.Checkpoint {
	kept := make(map[Source]evidence.Checkpoint, len(all))
	for _, one := range all {
		if before, ok := written[sourceOf(one)]; ok {
			kept[sourceOf(one)] = before
		}
	}
	return kept
}

func (c *Checkpoints) due(all []evidence.Checkpoint) bool {
	interval := checkpointRenewal
	if retention := c.member.Retention(); retention > 0 {
		interval = min(interval, retention/4)
	}
	for _, now := range all {
		before, ok := c.written[sourceOf(now)]
		sameLog := ok && now.TopicID == before.TopicID
		continues := sameLog && now.Offset >= before.Offset
		sameState := now.Held == before.Held && now.Provisional == before.Provisional
		if !continues || !sameState {
			return true
		}
		if now != before {
			interval = min(interval, checkpointEvery)
		}
	}
	return time.Since(c.writtenAt) >= interval
}

func appendCheckpoints(ctx context.Context, to offset.ProgressLog, group string, all []evidence.Checkpoint, timeout time.Duration) error {
	for _, value := range evidence.EncodeCheckpoints(group, all) {
		limited, cancel := context.WithTimeout(ctx, timeout)
		// Without a source's name, the record goes to the first partition while that works. The search begins there.
		_, err := to.AppendProgress(limited, "", 0, []byte("checkpoint-"+rand.Text()), value)
		cancel()
		if err != nil {
			return err
		}
	}
	return nil
}
