package deadletter

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
)

// tray is where partitions put what they have read, and the writer takes it from: all that
// has come while it wrote goes into its next transaction.
type tray struct {
	most  int64
	room  *semaphore.Weighted // for all that lies here or is being written
	ready chan struct{}       // capacity 1: there is something

	mu     sync.Mutex // guards sheets
	sheets []*sheet   // in the order in which their first pages came
}

// sheet is what a stretch has on the tray.
type sheet struct {
	stretch *stretch
	page    Page
	room    int64
}

func newTray(most int64) *tray {
	return &tray{most: most, room: semaphore.NewWeighted(most), ready: make(chan struct{}, 1)}
}

// incidentSize is what an incident takes beside its texts.
const incidentSize = 512

// put waits for room. The error is why ctx has ended.
func (t *tray) put(ctx context.Context, s *stretch, p Page) error {
	size := int64(incidentSize) // also of a page that only moves the position: see settle
	for i := range p.Incidents {
		in := &p.Incidents[i]
		size += incidentSize + int64(len(in.Key)+len(in.Detail)+len(in.Class)+len(in.Message)+len(in.Target)+len(in.Doubt))
	}
	size = min(size, t.most)
	if t.room.Acquire(ctx, size) != nil {
		return context.Cause(ctx)
	}
	t.add(&sheet{stretch: s, page: p, room: size})
	select {
	case t.ready <- struct{}{}:
	default:
	}
	return nil
}

// add lengthens the sheet that the stretch has here, if there is one: a transaction moves
// every position once. But a page that goes back stands alone, as the store forgets by it
// what was there before.
func (t *tray) add(next *sheet) {
	t.mu.Lock()
	defer t.mu.Unlock()
	back := next.page.Next < next.page.From
	for _, s := range slices.Backward(t.sheets) {
		if s.stretch != next.stretch {
			continue
		}
		if back || s.page.Next < s.page.From {
			break
		}
		s.page.Incidents = append(s.page.Incidents, next.page.Incidents...)
		s.page.Next, s.page.Epoch = next.page.Next, next.page.Epoch
		s.page.Lost += next.page.Lost
		s.room += next.room
		return
	}
	t.sheets = append(t.sheets, next)
}

func (t *tray) take() []*sheet {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := t.sheets
	t.sheets = nil
	return all
}

// settle waits until nothing lies here and nothing is being written, or ctx ends. Whoever
// gets all the room knows.
func (t *tray) settle(ctx context.Context) {
	if t.room.Acquire(ctx, t.most) == nil {
		t.room.Release(t.most)
	}
}

const (
	// writePause is the pause after a store did not take anything; it doubles up to
	// writePauseMost.
	writePause     = 100 * time.Millisecond
	writePauseMost = 10 * time.Second
	// writePatience is for one transaction. After it, nobody knows whether it was committed;
	// if it was, the store says that the position has moved.
	writePatience = time.Minute
)

// write writes what is on the tray until ctx ends.
func (r *Reader) write(ctx context.Context) {
	for {
		select {
		case <-r.tray.ready:
			r.writeAll(ctx, r.tray.take())
		case <-ctx.Done():
			return
		}
	}
}

// writeAll writes sheets in one transaction, as often as it takes. If the store refuses
// them, they are written one by one: then only the partition that is to blame begins anew.
func (r *Reader) writeAll(ctx context.Context, sheets []*sheet) {
	for pause := writePause; ; pause = min(2*pause, writePauseMost) {
		if sheets = r.wanted(sheets); len(sheets) == 0 {
			return
		}
		news, err := r.add(ctx, sheets)
		switch {
		case err == nil:
			r.written(sheets, news)
			return
		case away(err):
			if !rest(ctx, pause) {
				return
			}
		case ctx.Err() != nil:
			return
		case len(sheets) == 1:
			sheets[0].stretch.refuse(err)
		default:
			for i := range sheets {
				r.writeAll(ctx, sheets[i:i+1:i+1])
			}
			return
		}
	}
}

// wanted leaves out what the store would refuse, as it refused what was before it.
func (r *Reader) wanted(sheets []*sheet) []*sheet {
	var left []*sheet
	for _, s := range sheets {
		if s.stretch.refused.Load() {
			r.tray.room.Release(s.room)
			continue
		}
		left = append(left, s)
	}
	return left
}

func (r *Reader) add(ctx context.Context, sheets []*sheet) ([]News, error) {
	ctx, cancel := context.WithTimeout(ctx, writePatience)
	defer cancel()
	pages := make([]Page, len(sheets))
	for i, s := range sheets {
		pages[i] = s.page
	}
	news, err := r.in.Add(ctx, pages)
	if note(&r.writing, err) != nil && !errors.Is(err, ErrMoved) {
		err = fmt.Errorf("store dead letters: %w", err)
	}
	return news, err
}

// written says that sheets are in the store.
func (r *Reader) written(sheets []*sheet, news []News) {
	for _, s := range sheets {
		p := s.stretch.reading
		p.stored.Store(s.page.Next)
		p.refusal.Store(nil)
		r.metrics.written(&s.page)
		r.tray.room.Release(s.room)
	}
	if len(news) > 0 {
		r.notify(news)
	}
}
