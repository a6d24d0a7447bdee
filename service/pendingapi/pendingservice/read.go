package pendingservice

import (
	"context"
	"errors"

	"delay-scheduler/delay"
	"delay-scheduler/service/history"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/pending"
)

// Withheld is the KeyEncoding of a record whose key the caller may not see.
const Withheld pending.Encoding = "withheld"

// ErrUntrusted is returned if an untrusted caller filters by key, delay-name or content. The matches would reveal
// what the records hold.
var ErrUntrusted = errors.New("filtering by key or name, or by content, needs a token, except on loopback")

// MayFilter returns ErrUntrusted if the caller may not use a filter.
func (c Caller) MayFilter(f *pending.Filter) error {
	revealsData := f.Key != nil || f.Name != nil || !f.Content.IsEmpty()
	if revealsData && !c.Trusted {
		return ErrUntrusted
	}
	return nil
}

// withhold returns a record without its key, name and last error, for untrusted callers. It copies only the public fields,
// so a new field is withheld by default.
func withhold(r pending.Record) pending.Record {
	return pending.Record{
		Position: r.Position, DelayID: r.DelayID, Carried: r.Carried, Rescheduled: r.Rescheduled, State: r.State, Due: r.Due, Target: r.Target,
		Refused: r.Refused, Timestamp: r.Timestamp, Expires: r.Expires, Expired: r.Expired, Attempt: r.Attempt, LastAttempt: r.LastAttempt, Size: r.Size,
		Snoozed: r.Snoozed, Snoozes: r.Snoozes,
		Key: new("***"), KeyEncoding: Withheld,
	}
}

func (c Caller) withholdAll(records []pending.Record) {
	if !c.Trusted {
		for i := range records {
			records[i] = withhold(records[i])
		}
	}
}

func (c Caller) withholdMiss(m *pending.Miss) {
	if m != nil && !c.Trusted {
		for i := range m.Records {
			m.Records[i].Record = withhold(m.Records[i].Record)
			m.Records[i].Changes = nil
		}
	}
}

func scan[T any](ctx context.Context, s *Service, c Caller, f *pending.Filter, use func(context.Context, Pending) (*T, error)) (*T, error) {
	if err := c.MayFilter(f); err != nil {
		return nil, err
	}
	return call[Pending, *T]{Caller: c, slots: s.scans, log: s.log, open: s.OpenPending, use: use}.run(ctx, s)
}

// List returns a page of pending records.
func (s *Service) List(ctx context.Context, c Caller, q pending.Query) (*pending.Listing, error) {
	return scan(ctx, s, c, &q.Filter, func(ctx context.Context, service Pending) (*pending.Listing, error) {
		listing, err := service.List(ctx, q, nil)
		if err == nil {
			c.withholdAll(listing.Records)
			c.withholdMiss(listing.Miss)
		}
		return listing, err
	})
}

// Stats counts pending records.
func (s *Service) Stats(ctx context.Context, c Caller, q pending.StatsQuery) (*pending.Stats, error) {
	return scan(ctx, s, c, &q.Filter, func(ctx context.Context, service Pending) (*pending.Stats, error) {
		return service.Stats(ctx, q, nil)
	})
}

// Show returns the record at a position, in any state.
func (s *Service) Show(ctx context.Context, c Caller, at delay.Position) (*pending.Detail, error) {
	return scan(ctx, s, c, &pending.Filter{}, func(ctx context.Context, service Pending) (*pending.Detail, error) {
		d, err := service.Show(ctx, at, nil)
		if err == nil && !c.Trusted {
			d.Record = withhold(d.Record)
			d.Content = nil
			d.Changes = nil
		}
		return d, err
	})
}

// History returns the history of a key. An untrusted caller gets none, even by delay-id: it would show which records share a key.
func (s *Service) History(ctx context.Context, c Caller, q history.Query, onRead pending.OnRead) (*history.Timeline, error) {
	if !c.Trusted {
		return nil, httpapi.Mark(errors.New("a history needs a token, except on loopback"), ErrUntrusted)
	}
	return scan(ctx, s, c, &q.Filter, func(ctx context.Context, service Pending) (*history.Timeline, error) {
		return history.Read(ctx, service, q, s.Lookups, onRead)
	})
}
