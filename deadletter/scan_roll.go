package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
)

// scanRoll is the account of one replay without a store. What it takes is found when it
// begins, by reading the topics, and is in memory: some bytes for each record.
type scanRoll struct {
	scanner *Scanner
	outlets Outlets

	mu      sync.Mutex // guards what follows
	account Replay
	shares  map[Log][]scanItem // by offset
	sent    map[Log]int        // how many of them are before the last mark
}

type scanItem struct {
	offset int64
	died   int64 // epoch ms; never less than that of an item before, so that the oldest are the first
	over   bool  // sent or skipped
}

var _ Roll = (*scanRoll)(nil)

// Begin implements Roll. What the same request has sent before is not taken.
func (s *scanRoll) Begin(ctx context.Context, id string, r Request, limit int32) (Replay, error) {
	s.shares, s.sent = map[Log][]scanItem{}, map[Log]int{}
	err := s.scanner.Read(ctx, r.Filter, func(_ *delay.Record, i *Incident) error {
		if i.Replays >= limit && !r.Force {
			return nil
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		items, item := s.shares[i.Log()], scanItem{offset: i.Position.Offset, died: i.Died.UnixMilli()}
		if n := len(items); n > 0 {
			item.died = max(item.died, items[n-1].died)
		}
		s.shares[i.Log()] = append(items, item)
		return nil
	})
	if err == nil {
		err = s.forget(ctx, id)
	}
	if err != nil {
		return Replay{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit(r.Max)
	s.account = Replay{ID: id, Request: r, State: ReplayRunning, Began: time.Now()}
	for _, items := range s.shares {
		s.account.Selected += int64(len(items))
	}
	s.account.Left = s.account.Selected
	return s.account, nil
}

// forget leaves out what the same request has done before. Whoever was at it is shut out.
func (s *scanRoll) forget(ctx context.Context, id string) error {
	seen := map[string]bool{}
	for log := range s.shares {
		if seen[log.Topic] {
			continue
		}
		seen[log.Topic] = true
		marks, err := marksOf(ctx, s.outlets, log.Topic)
		if err != nil {
			return fmt.Errorf("read the replay checkpoints of %s: %w", log.Topic, err)
		}
		for _, m := range marks {
			at := Log{Cluster: log.Cluster, TopicID: log.TopicID, Topic: log.Topic, Partition: m.Partition}
			if m.Replay == id && m.TopicID.Matches(log.TopicID) {
				s.shares[at] = slices.DeleteFunc(s.shares[at], func(i scanItem) bool { return i.offset < m.Below })
			}
		}
	}
	return nil
}

func marksOf(ctx context.Context, outlets Outlets, topic string) ([]Mark, error) {
	o, err := outlets.Open(topic)
	if err != nil {
		return nil, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastGrace)
		defer cancel()
		_ = o.Close(ctx) // It has written nothing.
	}()
	return o.Own(ctx)
}

// limit keeps the oldest. Of a partition these are the first, so that the rest is behind the
// mark that this replay leaves.
func (s *scanRoll) limit(most int64) {
	var dates []int64
	for _, items := range s.shares {
		for _, i := range items {
			dates = append(dates, i.died)
		}
	}
	if most <= 0 || int64(len(dates)) <= most {
		return
	}
	slices.Sort(dates)
	last := dates[most-1]
	room := most - int64(len(dates[:lowerBound(dates, last)])) // for those that died at that very time
	for log, items := range s.shares {
		n := lowerBoundOf(items, last)
		for n < len(items) && items[n].died == last && room > 0 {
			n, room = n+1, room-1
		}
		s.shares[log] = items[:n]
	}
}

func lowerBound(dates []int64, at int64) int {
	n, _ := slices.BinarySearch(dates, at)
	return n
}

func lowerBoundOf(items []scanItem, died int64) int {
	n, _ := slices.BinarySearchFunc(items, died, func(i scanItem, at int64) int { return cmp.Compare(i.died, at) })
	return n
}

// Shares implements Roll.
func (s *scanRoll) Shares(context.Context, string) ([]Share, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var shares []Share
	for log, items := range s.shares {
		share := Share{Log: log}
		for _, i := range items {
			if !i.over {
				share.Waiting++
			}
		}
		shares = append(shares, share)
	}
	return shares, nil
}

// Items implements Roll.
func (s *scanRoll) Items(_ context.Context, _ string, log Log, from int64, most int) ([]Item, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var items []Item
	for _, i := range s.shares[log][s.index(log, from):] {
		if len(items) == most {
			break
		}
		if !i.over {
			items = append(items, Item{Position: positionIn(log, i.offset)})
		}
	}
	return items, nil
}

// index finds the first item from an offset on.
func (s *scanRoll) index(log Log, from int64) int {
	n, _ := slices.BinarySearchFunc(s.shares[log], from, func(i scanItem, at int64) int { return cmp.Compare(i.offset, at) })
	return n
}

// Skip implements Roll.
func (s *scanRoll) Skip(_ context.Context, _ string, log Log, skips []Skip) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, skip := range skips {
		if i := &s.shares[log][s.index(log, skip.Position.Offset)]; !i.over {
			i.over = true
			s.account.Skipped++
			s.account.Left--
		}
	}
	return nil
}

// Sent implements Roll.
func (s *scanRoll) Sent(_ context.Context, _ string, log Log, below int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	items, n := s.shares[log], s.sent[log]
	for ; n < len(items) && items[n].offset < below; n++ {
		if !items[n].over {
			items[n].over = true
			s.account.Sent++
			s.account.Left--
		}
	}
	s.sent[log] = n
	return nil
}

// Alive implements Roll.
func (s *scanRoll) Alive(context.Context, string) error { return nil }

// End implements Roll.
func (s *scanRoll) End(_ context.Context, _ string, state ReplayState, why string) (Replay, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.account.State, s.account.Why, s.account.Ended = state, why, time.Now()
	return s.account, nil
}

// Resume implements Roll. There is nothing to resume.
func (s *scanRoll) Resume(context.Context, string) (Replay, error) { return Replay{}, ErrNoStore }

// Replays implements Roll. This one is the only one that is known.
func (s *scanRoll) Replays(context.Context, int) ([]Replay, error) { return nil, nil }

// Replay implements Roll.
func (s *scanRoll) Replay(context.Context, string) (Replay, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.account, nil
}
