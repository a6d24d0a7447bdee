package deadletter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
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
	// noTarget and recordGone are always skipped, and are not in StaleCounts.
	noTarget
	recordGone
)

// staleNotes has the Skip.Why of each Staleness in StaleCounts.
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

// outcome predicts where a replay sends a dead letter, and why it skips it if it does.
func (o *Options) outcome(r *Request, rec *delay.Record, paused TenantFilter) (to string, skip Staleness) {
	var letter delay.Envelope
	letter.Take(rec)
	origin, group := letter.Home()
	to, why := r.To.destination(o.Layouts, origin, group, letter.Route())
	stale, _ := r.To.staleness(rec, o.Now())
	switch {
	case why != "":
		return to, noTarget
	case stale != 0 && !r.Stale:
		return to, stale
	case paused != nil && paused(to, rec.Headers):
		return to, tenantPaused
	}
	return to, 0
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
	r.Filter.Matches, err = d.readWhere(ctx, candidates, func(rec *delay.Record, _ bool) bool {
		kind, _ := r.To.staleness(rec, d.opts.Now())
		return kind != 0
	})
	return err
}

// readWhere reads dead letters, and returns the ascending offsets of those that Kafka still has and that match. whole is false for
// a dead letter whose payload cannot be restored.
func (d *storeOperations) readWhere(ctx context.Context, candidates map[Log][]int64, matches func(rec *delay.Record, whole bool) bool) (map[Log][]int64, error) {
	found := map[Log][]int64{}
	for log, offsets := range candidates {
		r := d.cluster.refetcher(log, showTimeout)
		r.Missing = func(int64, string) {}
		originals := d.replayer.originals(log.Topic, showTimeout)
		r.Found = func(ctx context.Context, rec *delay.Record) error {
			rec, incomplete, err := originals.restore(ctx, rec)
			if matches(rec, incomplete == "") {
				found[log] = append(found[log], rec.Offset)
			}
			return err
		}
		recreated, err := d.cluster.recreated(ctx, log)
		if err == nil && !recreated {
			slices.Sort(offsets)
			err = r.Read(ctx, offsets, false)
		}
		if errors.Is(err, refetch.ErrRecreated) {
			delete(found, log)
		} else if err != nil {
			return nil, fmt.Errorf("read dead letters from %s/%d: %w", log.Topic, log.Partition, brokerError{err})
		}
	}
	return found, nil
}
