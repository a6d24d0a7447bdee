package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// Staleness says why the producer of a dead letter may no longer want it delivered. The zero value means that nothing suggests that.
type Staleness uint8

const (
	staleExpired Staleness = iota + 1
	// staleNamed is a named record that never fell due. A cancel or replacement since its refusal has not reached the dead letter.
	staleNamed
	// tenantPaused is skipped and counted like the stale kinds, but also with Request.Stale.
	tenantPaused
)

// staleNotes has the Skip.Why of each Staleness.
var staleNotes = map[Staleness]string{
	staleExpired: "it has expired: discard it, or send it with scheduler dlq replay --stale",
	staleNamed:   "it has a name, and may have been cancelled or replaced since (see scheduler history): discard it, or send it with scheduler dlq replay --stale",
	tenantPaused: "its tenant was paused: replay it after scheduler targets resume",
}

// StaleCounts counts the dead letters that a replay skips because it lacks Request.Stale, or because their tenant is paused.
type StaleCounts struct {
	Expired int64 `json:"expired,omitempty"`
	Named   int64 `json:"named,omitempty"` // they never fell due, and may have been cancelled or replaced by name
	Paused  int64 `json:"paused,omitempty"`
}

// Count adds n dead letters of one kind.
func (c *StaleCounts) Count(kind Staleness, n int64) {
	switch kind {
	case staleExpired:
		c.Expired += n
	case staleNamed:
		c.Named += n
	case tenantPaused:
		c.Paused += n
	}
}

// Stale returns the number of those that Request.Stale would send.
func (c StaleCounts) Stale() int64 { return c.Expired + c.Named }

// Unsent returns the number of all kinds.
func (c StaleCounts) Unsent() int64 { return c.Stale() + c.Paused }

// staleness judges a dead letter that is replayed now. It also returns until when it can be replayed in time, in epoch ms.
func (t Target) staleness(rec *delay.Record, now time.Time) (_ Staleness, until int64) {
	until = math.MaxInt64
	// Most records have neither header, and decoding the others would take a tenth of a replay's time.
	if delay.Find(rec.Headers, delay.HeaderDelayDeadline) != nil || delay.Find(rec.Headers, delay.HeaderDLQExpiresAt) != nil {
		if deadline, ok := delay.DeadlineOfLetter(rec); ok {
			until = deadline.Add(-time.Duration(t.Delay)).UnixMilli()
		}
	}
	reason := delay.Find(rec.Headers, delay.HeaderDLQReason)
	switch {
	case string(reason) == string(delay.ReasonExpired), now.UnixMilli() > until: // max_lateness leaves no deadline in the headers.
		return staleExpired, until
	case len(delay.Find(rec.Headers, delay.HeaderDLQName)) == 0:
		return 0, until
	case delay.FailedOnSending(delay.Reason(reason), string(delay.Find(rec.Headers, delay.HeaderDLQDetail))):
		return 0, until
	}
	return staleNamed, until
}

func staleSkip(at delay.Position, kind Staleness) Skip {
	return Skip{Position: at, Why: staleNotes[kind], Stale: kind}
}

// skipExpired removes the records from a batch that have expired since they were loaded, as they can behind a rate limit.
func (s *sender) skipExpired(ctx context.Context, b *replayBatch) error {
	if s.req.Stale {
		return nil
	}
	now := s.opts.Now().UnixMilli()
	return s.skipWhere(ctx, b, staleExpired, func(i int) bool { return now > b.letters[i].until })
}

// skipWhere removes the records at the matching indexes from a batch, and records them as skipped.
func (s *sender) skipWhere(ctx context.Context, b *replayBatch, kind Staleness, matches func(i int) bool) error {
	found := map[int]string{}
	for i := range b.letters {
		if matches(i) {
			found[i] = ""
		}
	}
	if len(found) == 0 {
		return nil
	}
	skips := b.reject(found)
	for i := range skips {
		skips[i] = staleSkip(skips[i].Position, kind)
	}
	return s.recordSkips(ctx, b.log, skips)
}

// selectStale narrows a request with Request.Stale to the stale dead letters. A store keeps no names or deadlines, so it reads the records.
func (d *storeOperations) selectStale(ctx context.Context, r *Request) error {
	if !r.Stale {
		return nil
	}
	f := r.Filter
	if len(f.States) == 0 && !r.Again {
		f.States = []State{Open}
	}
	candidates, err := retryTimeouts(ctx, d.replayer, func() (map[Log][]int64, error) { return d.store.Candidates(ctx, f, 0) })
	if err != nil {
		return err
	}
	r.Filter.Matches = map[Log][]int64{}
	for log, offsets := range candidates {
		if r.Filter.Matches[log], err = d.staleAmong(ctx, r.To, log, offsets); err != nil {
			return fmt.Errorf("search %s/%d for stale dead letters: %w", log.Topic, log.Partition, brokerError{err})
		}
	}
	return nil
}

func (d *storeOperations) staleAmong(ctx context.Context, to Target, log Log, offsets []int64) (stale []int64, err error) {
	recreated, err := d.cluster.recreated(ctx, log)
	if err != nil || recreated {
		return nil, err
	}
	r := d.cluster.refetcher(log, showTimeout)
	r.Missing = func(int64, string) {}
	originals := d.replayer.originals(log.Topic, showTimeout)
	r.Found = func(ctx context.Context, rec *delay.Record) error {
		rec, _, err := originals.restore(ctx, rec)
		if kind, _ := to.staleness(rec, d.opts.Now()); kind != 0 {
			stale = append(stale, rec.Offset)
		}
		return err
	}
	err = r.Read(ctx, offsets, false)
	if errors.Is(err, refetch.ErrRecreated) {
		return nil, nil
	}
	return stale, err
}
