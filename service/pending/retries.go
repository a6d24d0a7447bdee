package pending

import (
	"context"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/sourcelog"
)

const (
	// maxTooLate is for how many records a change that came too late looks for retries.
	maxTooLate = 1000
	// maxRetries is how many retries of one record are named. Each consumer group may have one.
	maxRetries = 10
)

// sentRecord is what the retries of a record have in common with it.
type sentRecord struct {
	at      delay.Position
	delayID string
	isRetry bool
	group   string         // empty unless it was a retry
	born    delay.Position // zero unless it was a retry
}

// isRetriedBy reports whether a retry with the same key and value follows from r. Only the first of several has r's delay-id.
func (r *sentRecord) isRetriedBy(retry *delay.Record) bool {
	follows := string(delay.Find(retry.Headers, delay.HeaderDelayID))
	// All runs of a schedule have one key and value, so a delay-id from the same delay topic decides.
	if follows == r.delayID || !r.isRetry && strings.HasPrefix(follows, r.at.Topic+"/") {
		return follows == r.delayID
	}
	l := delay.ReadLetter(retry)
	if r.group != "" && r.group != l.TargetGroup {
		return false
	}
	if r.born.IsZero() || r.born.Offset < 0 {
		return retry.Key != nil
	}
	return r.born == l.Born
}

// retrySearch finds the pending retries and snoozes of records that were sent.
type retrySearch struct {
	seed maphash.Seed
	sent map[contentHash][]sentRecord
}

type contentHash struct{ key, value uint64 }

func (s *retrySearch) hash(rec *delay.Record) contentHash {
	return contentHash{maphash.Bytes(s.seed, rec.Key), maphash.Bytes(s.seed, rec.Value)}
}

func (s *retrySearch) add(p *Partition, rec *delay.Record) {
	origin := sourcelog.OriginOf(rec)
	r := sentRecord{at: p.position(rec.Offset), delayID: delay.Identity(p.topic, p.number, origin.Offset, origin.Timestamp)}
	if p.source.Rules.Retry {
		l := delay.ReadLetter(rec)
		r.isRetry = true
		r.group = l.TargetGroup
		r.born = l.Born
	}
	hash := s.hash(rec)
	s.sent[hash] = append(s.sent[hash], r)
}

// retriesOf returns the pending retries of sent records, by their positions. The finders must have their partitions.
func (s *Service) retriesOf(ctx context.Context, finders []finder, sent []delay.Position) (map[delay.Position][]delay.Position, error) {
	if len(sent) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, missTimeout, fmt.Errorf("no result within %v", missTimeout))
	defer cancel()
	search := &retrySearch{seed: maphash.MakeSeed(), sent: map[contentHash][]sentRecord{}}
	if err := s.withLog(func(log Log) error { return search.read(ctx, log, finders, sent) }); err != nil {
		return nil, err
	}
	f := &Filter{accepts: func(rec *delay.Record) bool { return search.sent[search.hash(rec)] != nil }}
	snap, err := s.snapshot(ctx, f)
	if err != nil {
		return nil, err
	}
	snap.partitions = slices.DeleteFunc(snap.partitions, func(p *Partition) bool { return !p.source.Rules.Retry })
	var mu sync.Mutex // guards found
	found := map[delay.Position][]delay.Position{}
	err = s.eachMatch(ctx, snap, f, nil, func(_ context.Context, m match, _ *delay.Parser, rec *delay.Record) error {
		at := m.p.position(m.offset)
		if rec == nil || m.is(refused) || slices.Contains(sent, at) { // The commit may not have the send yet.
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for _, r := range search.sent[search.hash(rec)] {
			if len(found[r.at]) < maxRetries && r.isRetriedBy(rec) {
				found[r.at] = append(found[r.at], at)
			}
		}
		return nil
	})
	return found, err
}

func (s *retrySearch) read(ctx context.Context, log Log, finders []finder, sent []delay.Position) error {
	for i := range finders {
		p := finders[i].p
		var offsets []int64
		for _, at := range sent {
			if at == p.position(at.Offset) {
				offsets = append(offsets, at.Offset)
			}
		}
		slices.Sort(offsets)
		err := p.fetch(ctx, log, offsets, func(rec *delay.Record) bool {
			s.add(p, rec)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// addRetries adds to results of the outcome AlreadySent the retries that wait. Without them, "too late" would read as final.
func (s *Service) addRetries(ctx context.Context, plan *Plan, tooLate []Result) {
	var sent []delay.Position
	for i := range tooLate {
		sent = append(sent, tooLate[i].Position)
	}
	found, err := s.retriesOf(ctx, plan.finders, sent)
	for i := range tooLate {
		r := &tooLate[i]
		r.Retries = found[r.Position]
		switch {
		case len(r.Retries) > 0:
			r.Detail = "it was delivered, but a retry of it waits at " + r.Retries[0].String()
		case err != nil:
			r.Detail += "; a retry of it may wait, but the search for one failed: " + err.Error()
		}
	}
}
