package deadletter

import (
	"cmp"
	"context"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// A store keeps no names, so a plan reads the records that may have one, within these limits.
const (
	maxNameChecks    = 10_000
	maxNameBytes     = 32 << 20
	nameCheckTimeout = 5 * time.Second
)

// naming says whether a dead letter had a delay-name.
type naming uint8

const (
	unnamed naming = iota
	named
	maybeNamed // its record has not been read
)

func namingIn(rec *delay.Record) naming {
	if len(delay.Find(rec.Headers, delay.HeaderDLQName)) > 0 {
		return named
	}
	return unnamed
}

// readNames reads the dead letters that may have a name.
func (v *review) readNames(ctx context.Context, c Cluster) {
	timeout := nameCheckTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline)/3) // The console plans twice for a page.
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for log, letters := range v.nameSample() {
		if len(letters) == 0 {
			continue
		}
		slices.SortFunc(letters, func(a, b *reviewed) int { return cmp.Compare(a.offset, b.offset) })
		offsets := make([]int64, len(letters))
		for n, l := range letters {
			offsets[n] = l.offset
		}
		next := func(n naming) {
			letters[0].naming = n
			letters = letters[1:]
		}
		r := c.refetcher(v.logs[log], timeout)
		r.Missing = func(int64, string) { next(unnamed) }
		r.Found = func(_ context.Context, rec *delay.Record) error {
			next(namingIn(rec))
			return nil
		}
		_ = r.Read(ctx, offsets, false) // The plan counts what could not be read.
	}
}

// nameSample returns the dead letters to read from each of v.logs.
func (v *review) nameSample() [][]*reviewed {
	sample := make([][]*reviewed, len(v.logs))
	var records, bytes int
	for n := range v.letters {
		if records == maxNameChecks || bytes >= maxNameBytes {
			break
		}
		if l := &v.letters[n]; l.turn == thisReplay && l.naming == maybeNamed {
			sample[l.log] = append(sample[l.log], l)
			records++
			bytes += int(l.size)
		}
	}
	return sample
}
