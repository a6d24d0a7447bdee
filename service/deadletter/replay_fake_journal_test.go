package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
)

// fakeJournal is a minimal in-memory Journal, which records the progress of replays.
type fakeJournal struct {
	mu          sync.Mutex
	entries     map[Log][]*entry
	replays     map[string]*replayEntry
	unavailable int           // how many of the next calls fail with ErrUnavailable
	skipTakes   time.Duration // how long Skip takes; set before the first call
}

type entry struct {
	at      int64
	replays int32
	state   State
	replay  string // the last replay that selected the incident
	waiting bool
	note    string
}

type replayEntry struct {
	Replay
	alive time.Time
}

// newFakeJournal returns a journal with an incident for each dead letter in b.
func newFakeJournal(b *brokers) *fakeJournal {
	l := &fakeJournal{entries: map[Log][]*entry{}, replays: map[string]*replayEntry{}}
	l.read(b)
	return l
}

// read ingests the dead letters that were added to b.
func (l *fakeJournal) read(b *brokers) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for topic, partitions := range b.letters {
		for p, records := range partitions {
			log := Log{Cluster: "c", TopicID: b.id, Topic: topic, Partition: p}
			for _, r := range records[len(l.entries[log]):] {
				l.entries[log] = append(l.entries[log], &entry{at: r.Offset, state: Open, replays: delay.ReadLetter(&r).Replays})
			}
		}
	}
}

// states counts the incidents by state.
func (l *fakeJournal) states() map[State]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := map[State]int{}
	for _, entries := range l.entries {
		for _, e := range entries {
			n[e.state]++
		}
	}
	return n
}

// note returns an incident's latest note.
func (l *fakeJournal) note(topic string, partition int32, at int64) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	for log, entries := range l.entries {
		if log.Topic == topic && log.Partition == partition {
			return entries[at].note
		}
	}
	return ""
}

// of returns one process's connection to the journal.
func (l *fakeJournal) of(m *fakeProcess) Journal { return &journalClient{l, m} }

type journalClient struct {
	*fakeJournal
	*fakeProcess
}

// write is an atomic transaction. The process may be killed before it learns the outcome.
func (p *journalClient) write(id string, do func() error) error {
	if err := p.step(); err != nil {
		return err
	}
	if err := p.do(id, do); err != nil {
		return err
	}
	return p.step()
}

func (p *journalClient) do(id string, do func() error) error {
	p.fakeJournal.mu.Lock()
	defer p.fakeJournal.mu.Unlock()
	if p.unavailable > 0 {
		p.unavailable--
		return ErrUnavailable
	}
	if r := p.replays[id]; r != nil {
		r.alive = time.Now()
	}
	return do()
}

func (p *journalClient) each(visit func(Log, *entry)) {
	for log, entries := range p.entries {
		for _, e := range entries {
			visit(log, e)
		}
	}
}

// running returns an error if another running replay still has dead letters to send from one of the topics.
func (p *journalClient) running(id string, topics map[string]bool) error {
	var err error
	p.each(func(log Log, e *entry) {
		if e.waiting && e.replay != id && topics[log.Topic] && p.replays[e.replay].State == ReplayRunning {
			err = fmt.Errorf("%w: %s", ErrRunning, e.replay)
		}
	})
	return err
}

func (p *journalClient) Begin(_ context.Context, id string, r Request, limit int32) (a Replay, err error) {
	err = p.write(id, func() error {
		var taken []*entry
		topics := map[string]bool{}
		p.each(func(log Log, e *entry) {
			wanted := len(r.Filter.Topics) == 0 || slices.Contains(r.Filter.Topics, log.Topic)
			if wanted && (e.state == Open || r.Again) && (e.replays < limit || r.Force) {
				taken, topics[log.Topic] = append(taken, e), true
			}
		})
		if err := p.running(id, topics); err != nil {
			return err
		}
		for _, e := range taken {
			if e.waiting {
				p.replays[e.replay].Left--
				p.replays[e.replay].Selected--
			}
			e.waiting, e.replay = true, id
		}
		n := int64(len(taken))
		p.replays[id] = &replayEntry{Replay{ID: id, Request: r, State: ReplayRunning, Began: time.Now(), Selected: n, Left: n}, time.Now()}
		a = p.replays[id].Replay
		return nil
	})
	return a, err
}

func (p *journalClient) Resume(_ context.Context, id string) (a Replay, err error) {
	if err := p.step(); err != nil {
		return a, err
	}
	p.fakeJournal.mu.Lock()
	defer p.fakeJournal.mu.Unlock()
	r := p.replays[id]
	if r.State == ReplayRunning && time.Since(r.alive) < 30*time.Second {
		return a, fmt.Errorf("%w: %s", ErrRunning, id)
	}
	topics := map[string]bool{}
	p.each(func(log Log, e *entry) { topics[log.Topic] = topics[log.Topic] || e.waiting && e.replay == id })
	if err := p.running(id, topics); err != nil {
		return a, err
	}
	r.State, r.alive = ReplayRunning, time.Now()
	r.Resumes++
	return r.Replay, nil
}

func (p *journalClient) Shares(_ context.Context, id string) (shares []Share, err error) {
	err = p.do(id, func() error {
		waiting := map[Log]int64{}
		p.each(func(log Log, e *entry) {
			if e.waiting && e.replay == id {
				waiting[log]++
			}
		})
		for log, n := range waiting {
			shares = append(shares, Share{log, n})
		}
		return nil
	})
	return shares, err
}

func (p *journalClient) Items(_ context.Context, id string, log Log, from int64, most int) (items []Item, err error) {
	err = p.do(id, func() error {
		for _, e := range p.entries[log] {
			if e.waiting && e.replay == id && e.at >= from && len(items) < most {
				items = append(items, Item{positionIn(log, e.at)})
			}
		}
		return nil
	})
	return items, err
}

func (p *journalClient) Skip(ctx context.Context, id string, log Log, skips []Skip) error {
	if p.skipTakes > 0 && !wait.Sleep(ctx, p.skipTakes) {
		return ctx.Err()
	}
	return p.write(id, func() error {
		for _, s := range skips {
			if e := p.entries[log][s.Position.Offset]; e.waiting && e.replay == id {
				e.waiting, e.note = false, s.Why
				p.replays[id].Left--
				p.replays[id].Skipped++
			}
		}
		return nil
	})
}

func (p *journalClient) Sent(_ context.Context, id string, log Log, below int64) error {
	return p.write(id, func() error {
		for _, e := range p.entries[log] {
			if e.waiting && e.replay == id && e.at < below {
				e.waiting, e.state = false, Replayed
				p.replays[id].Left--
				p.replays[id].Sent++
			}
		}
		return nil
	})
}

func (p *journalClient) Written(context.Context, string, Log, []int64, []int64) error {
	return errors.New("a transaction is never written in part")
}

func (p *journalClient) Alive(_ context.Context, id string) error {
	if err := p.alive(); err != nil {
		return err
	}
	return p.do(id, func() error { return nil })
}

// alive returns an error if the process was killed. Unlike step, it does not count toward the point of the kill.
func (m *fakeProcess) alive() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dead {
		return errKilled
	}
	return nil
}

func (p *journalClient) End(_ context.Context, id string, resumes int64, s ReplayState, why string) (a Replay, err error) {
	err = p.write(id, func() error {
		r := p.replays[id]
		if r.State != ReplayRunning || r.Resumes != resumes {
			return ErrReplaced
		}
		r.State, r.Why, r.Ended = s, why, time.Now()
		a = r.Replay
		return nil
	})
	return a, err
}

func (p *journalClient) Replays(context.Context, int) ([]Replay, error) {
	p.fakeJournal.mu.Lock()
	defer p.fakeJournal.mu.Unlock()
	var all []Replay
	for _, r := range p.replays {
		all = append(all, r.Replay)
	}
	slices.SortFunc(all, func(a, b Replay) int { return cmp.Or(b.Began.Compare(a.Began), cmp.Compare(b.ID, a.ID)) })
	return all, nil
}

func (p *journalClient) Replay(_ context.Context, id string) (Replay, error) {
	p.fakeJournal.mu.Lock()
	defer p.fakeJournal.mu.Unlock()
	if r := p.replays[id]; r != nil {
		return r.Replay, nil
	}
	return Replay{}, ErrUnknown
}

// Package dlqservice tests what depends on the remaining methods, on the real store.

func (*journalClient) Merging(context.Context, string, int64, Log, int64, int64) error { return nil }

func (*journalClient) Wrote(context.Context, string, Log, []Run) error { return nil }

func (*journalClient) Edited(context.Context, string, Log, []EditedRecord) error { return nil }

func (*journalClient) Recovery(context.Context, string) (Recovery, error) { return Recovery{}, nil }

func (*journalClient) Reconciled(context.Context, string, int64, string, []Log) error { return nil }

func (*journalClient) SkipClosed(context.Context, string) error { return nil }

func (*journalClient) Inherited(context.Context, string) (Inherited, error) { return Inherited{}, nil }

func (*journalClient) CheckProgress(context.Context, string, map[string][]Checkpoint) error {
	return nil
}
