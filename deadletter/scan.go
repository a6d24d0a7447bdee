package deadletter

import (
	"context"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/scheduler"
)

// ScanOptions are how topics are read.
type ScanOptions struct {
	// Topics are read where a filter names none: names, and patterns with * and ?.
	Topics []string
	// Mask are patterns of the names whose values nobody is shown.
	Mask []string
	// Progress hears some times a second how far a reading is, and once more at its end.
	// Nil: nobody wants to know.
	Progress func(Progress)
	// Patience is how long nothing may come before a reading gives up. Zero: 15 s.
	Patience time.Duration
	// Now is the wall clock. Nil: time.Now.
	Now func() time.Time
}

// Progress is how far a reading is.
type Progress struct {
	Records int64   // looked at, wanted or not
	Share   float64 // of all that there is to read, 0 to 1
}

// scanPatience is well above what a cluster takes to elect leaders.
const scanPatience = 15 * time.Second

// Scanner is the desk that has no store: it reads the topics anew for each question. All
// that it finds is open, as nobody has written anything else down. What only a store can
// know gives ErrNoStore. Its methods may be called by several goroutines.
type Scanner struct {
	opts  ScanOptions
	mask  *Mask
	log   scheduler.Log
	chart Chart
}

// NewScanner reads nothing yet. Log and chart remain the caller's to close.
func NewScanner(o ScanOptions, log scheduler.Log, chart Chart) *Scanner {
	if o.Patience == 0 {
		o.Patience = scanPatience
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Scanner{opts: o, mask: NewMask(o.Mask), log: log, chart: chart}
}

// Read reads the dead letters that a filter means, up to where their topics end now: what
// dies later is not met. Each partition has a goroutine that calls take in the order of
// the log, so several call it at a time. Record and incident are good for the call only; a
// copy of the incident may be kept. It has no Group unless the filter names some: to find it
// takes longer than all else, and GroupOf does for whoever needs it. An error of take ends
// the reading and is returned.
func (s *Scanner) Read(ctx context.Context, f Filter, take func(rec *delay.Record, i *Incident) error) error {
	return s.sift(ctx, f, func(by *sifter) visitor {
		return func(records []delay.Record) error {
			for n := range records {
				if !by.may(&records[n]) {
					continue
				}
				if i := by.read(); i != nil {
					if err := take(&records[n], i); err != nil {
						return err
					}
				}
			}
			return nil
		}
	})
}

// sift reads what a filter may mean, with a sifter and a visitor for each partition.
func (s *Scanner) sift(ctx context.Context, f Filter, visit func(by *sifter) visitor) error {
	if err := scannable(&f); err != nil {
		return err
	}
	extents, err := s.extents(ctx, &f)
	if err != nil {
		return err
	}
	return s.readAll(ctx, extents, func(log Log) visitor { return visit(newSifter(&f, log, s.mask)) })
}

// scannable refuses what only a store knows.
func scannable(f *Filter) error {
	switch {
	case f.Replay != "" || f.DiedAgain != "":
		return fmt.Errorf("filter by replay: %w", ErrNoStore)
	case len(f.States) > 0 && !slices.Contains(f.States, Open):
		return fmt.Errorf("filter by state %s: %w", f.States[0], ErrNoStore)
	}
	if err := f.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrRequest, err)
	}
	return nil
}
