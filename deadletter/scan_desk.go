package deadletter

import (
	"context"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
)

var _ Desk = (*Scanner)(nil)

// List implements Register. Every page needs a full scan, because the newest may be anywhere.
func (s *Scanner) List(ctx context.Context, f Filter, o Order) (Listing, error) {
	p, err := newScanPage(o)
	if err != nil {
		return Listing{}, err
	}
	err = s.scan(ctx, f, func(m *matcher) visitor {
		return func(records []delay.Record) error {
			// Newest first, so that most records need no full decoding.
			for n := range slices.Backward(records) {
				if m.prefilter(&records[n]) && p.wants(m.Died()) {
					if i := m.read(); i != nil {
						p.add(i)
					}
				}
			}
			return nil
		}
	})
	if err != nil {
		return Listing{}, err
	}
	return p.listing(), nil
}

// Get implements Register.
func (s *Scanner) Get(ctx context.Context, p delay.Position) (Incident, error) {
	var found Incident
	gone, err := s.readOne(ctx, p, func(_ *delay.Record, i *Incident) { found = *i })
	if err == nil && gone != "" {
		err = fmt.Errorf("%s: %w: %s", p, ErrUnknown, gone)
	}
	return found, err
}

// Show implements Desk.
func (s *Scanner) Show(ctx context.Context, p delay.Position) (Exhibit, error) {
	shown := Exhibit{Incident: Incident{Position: p}}
	gone, err := s.readOne(ctx, p, func(rec *delay.Record, i *Incident) { shown = Exhibited(*i, rec, s.opts.Mask) })
	shown.Gone = gone
	return shown, err
}

// readOne reads one record, or returns why it is gone.
func (s *Scanner) readOne(ctx context.Context, p delay.Position, take func(*delay.Record, *Incident)) (gone string, err error) {
	whole, err := s.chart.Extents(ctx, []string{p.Topic}, time.Time{})
	if err != nil {
		return "", err
	}
	at := slices.IndexFunc(whole, func(e Extent) bool { return e.Log.Partition == p.Partition })
	switch {
	case at < 0:
		return fmt.Sprintf("the topic has %d partitions, the first is 0", len(whole)), nil
	case p.Offset < whole[at].From:
		return fmt.Sprintf("the log begins at offset %d: earlier records were deleted", whole[at].From), nil
	case p.Offset >= whole[at].Below:
		return fmt.Sprintf("the log ends before offset %d", whole[at].Below), nil
	}
	gone = "there is no record at this offset: a transaction marker, or compacted away"
	only := []Extent{{Log: whole[at].Log, From: p.Offset, Below: p.Offset + 1}}
	err = s.readAll(ctx, only, func(log Log) visitor {
		return func(records []delay.Record) error {
			i := NewIncident(log, &records[0])
			s.mask.Apply(&i)
			take(&records[0], &i)
			gone = ""
			return nil
		}
	})
	return gone, err
}

// Change implements Register.
func (s *Scanner) Change(context.Context, Change) (Changed, error) {
	return Changed{}, fmt.Errorf("change the state of dead letters: %w", ErrNoStore)
}

// Silence implements Register.
func (s *Scanner) Silence(context.Context, []GroupID, time.Time, string, string) error {
	return fmt.Errorf("silence groups: %w", ErrNoStore)
}

// Plan implements Desk.
func (s *Scanner) Plan(context.Context, Request) (Plan, error) {
	return Plan{}, fmt.Errorf("plan a replay: %w", ErrNoStore)
}

// Replay implements Desk.
func (s *Scanner) Replay(context.Context, Request, func(Replay)) (Replay, error) {
	return Replay{}, fmt.Errorf("replay: %w", ErrNoStore)
}

// Resume implements Desk.
func (s *Scanner) Resume(context.Context, string, func(Replay)) (Replay, error) {
	return Replay{}, fmt.Errorf("resume a replay: %w", ErrNoStore)
}

// Replays implements Desk.
func (s *Scanner) Replays(context.Context, int) ([]Replay, error) {
	return nil, fmt.Errorf("list replays: %w", ErrNoStore)
}

// ReplayOf implements Desk.
func (s *Scanner) ReplayOf(context.Context, string) (Replay, error) {
	return Replay{}, fmt.Errorf("look up a replay: %w", ErrNoStore)
}

// Close implements Desk.
func (s *Scanner) Close() error { return nil }
