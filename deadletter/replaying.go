package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// aliveEvery is well below the 30 s after which others may take over.
	aliveEvery = 5 * time.Second
	watchEvery = 250 * time.Millisecond
	// lastGrace is how long what was begun may go on once the replay is to end.
	lastGrace = 5 * time.Second
)

// replaying is one replay under way. Its topics are done one after the other; for each
// there are some that read ahead and prepare, each a partition (loading), one that sends
// (sending), and one that writes down what was sent (noting).
type replaying struct {
	*Replayer
	id      string
	req     Request
	resumed bool      // another process may have been at it
	due     time.Time // when the rate allows more; the sending goroutine's own
	// check is the command that says which records may go on; nil: none does.
	check *precheck
	// unsettled says that something may have been sent and not noted. Then the replay must
	// not be ended, as others could take what is waiting.
	unsettled atomic.Bool

	mu      sync.Mutex // guards account
	account Replay
}

// topicShares are the partitions of one dead-letter topic in which something is waiting.
type topicShares struct {
	topic  string
	shares []Share
}

func newReplaying(r *Replayer, a Replay) *replaying {
	return &replaying{Replayer: r, id: a.ID, req: a.Request, account: a}
}

// run does a replay that is ours, and ends it.
func (p *replaying) run(ctx context.Context, watch func(Replay)) (Replay, error) {
	stop := p.accompany(ctx, watch)
	err := p.all(ctx)
	stop()
	a, err := p.end(ctx, err)
	if watch != nil {
		watch(a)
	}
	return a, err
}

// accompany gives signs of life and tells how it stands, until it is stopped.
func (p *replaying) accompany(ctx context.Context, watch func(Replay)) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var work sync.WaitGroup
	work.Go(func() {
		// A sign that does not get through only lets others take over sooner.
		every(ctx, aliveEvery, func() { _ = p.roll.Alive(ctx, p.id) })
	})
	if watch != nil {
		work.Go(func() { every(ctx, watchEvery, func() { watch(p.standing()) }) })
	}
	return func() {
		cancel()
		work.Wait()
	}
}

func every(ctx context.Context, d time.Duration, do func()) {
	tick := time.NewTicker(d)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			do()
		case <-ctx.Done():
			return
		}
	}
}

func (p *replaying) standing() Replay {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.account
}

// count notes what became of records.
func (p *replaying) count(sent, skipped int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.account.Sent += int64(sent)
	p.account.Skipped += int64(skipped)
	p.account.Left -= int64(sent + skipped)
}

// recount takes the account from the store.
func (p *replaying) recount(ctx context.Context) error {
	a, err := p.roll.Replay(ctx, p.id)
	if err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.account = a
	}
	return err
}

// all does the topics. Its error is the cause of ctx if that has ended.
func (p *replaying) all(ctx context.Context) error {
	if p.resumed {
		if err := p.settle(ctx); err != nil {
			return err
		}
		if err := p.recount(ctx); err != nil {
			return err
		}
	}
	if p.req.Precheck != "" {
		check, err := startPrecheck(ctx, p.req.Precheck, p.opts.Patience)
		if err != nil {
			return err
		}
		defer check.close()
		p.check = check
	}
	topics, err := p.topics(ctx)
	if err != nil {
		return err
	}
	for _, t := range topics {
		if err := p.one(ctx, t); err != nil {
			return fmt.Errorf("replay %s: %w", t.topic, err)
		}
	}
	return nil
}

// topics gives what is waiting, by topic.
func (p *replaying) topics(ctx context.Context) ([]topicShares, error) {
	var shares []Share
	err := p.patiently(ctx, func(ctx context.Context) (err error) {
		shares, err = p.roll.Shares(ctx, p.id)
		return err
	})
	shares = slices.DeleteFunc(shares, func(s Share) bool { return s.Waiting == 0 })
	slices.SortFunc(shares, func(a, b Share) int {
		return cmp.Or(strings.Compare(a.Log.Topic, b.Log.Topic), cmp.Compare(a.Log.Partition, b.Log.Partition))
	})
	var topics []topicShares
	for _, s := range shares {
		if n := len(topics); n == 0 || topics[n-1].topic != s.Log.Topic {
			topics = append(topics, topicShares{topic: s.Log.Topic})
		}
		last := &topics[len(topics)-1]
		last.shares = append(last.shares, s)
	}
	return topics, err
}

// one does a topic.
func (p *replaying) one(ctx context.Context, t topicShares) error {
	outlet, marks, err := p.enter(ctx, t.topic)
	if err != nil {
		return err
	}
	defer p.leave(ctx, outlet)
	if err := p.known(ctx, t, marks); err != nil {
		return err
	}
	parcels := make(chan *parcel, 1)
	work, ctx := errgroup.WithContext(ctx)
	work.Go(func() error {
		defer close(parcels)
		return p.load(ctx, t, parcels)
	})
	notes := newNoting(p)
	work.Go(func() error {
		s := sending{replaying: p, outlet: outlet, notes: notes}
		return s.run(ctx, parcels)
	})
	work.Go(func() error { return notes.run(ctx) })
	return work.Wait()
}

// enter makes sure that nobody else writes for a topic. It lets the brokers be away for a while.
func (p *replaying) enter(ctx context.Context, topic string) (Outlet, []Mark, error) {
	outlet, err := p.cluster.Outlets.Open(topic)
	if err != nil {
		return nil, nil, err
	}
	began := time.Now()
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
		marks, err := outlet.Own(ctx)
		if err == nil {
			return outlet, marks, nil
		}
		final := errors.Is(err, ErrReplaced) || errors.Is(err, ErrStuck) || time.Since(began) > p.opts.Patience
		if final || !rest(ctx, wait) {
			p.leave(ctx, outlet)
			return nil, nil, err
		}
	}
}

// settle notes what a process has sent that died before it could. It does so in all topics
// before anything else: the replay may be stopped at any time, and then others take what
// is waiting.
func (p *replaying) settle(ctx context.Context) error {
	p.unsettled.Store(true)
	topics, err := p.topics(ctx)
	if err != nil {
		return err
	}
	for _, t := range topics {
		outlet, marks, err := p.enter(ctx, t.topic)
		if err != nil {
			return fmt.Errorf("read the replay checkpoints of %s: %w", t.topic, err)
		}
		p.leave(ctx, outlet)
		for _, m := range marks {
			if log := t.log(m); log != nil && m.Replay == p.id {
				if err := p.patiently(ctx, func(ctx context.Context) error { return p.roll.Sent(ctx, p.id, *log, m.Below) }); err != nil {
					return err
				}
			}
		}
	}
	p.unsettled.Store(false)
	return nil
}

// log is where a mark was set; nil: not where anything is waiting.
func (t *topicShares) log(m Mark) (found *Log) {
	for i := range t.shares {
		if log := &t.shares[i].Log; log.Partition == m.Partition && log.TopicID.Matches(m.TopicID) {
			if found = log; log.TopicID == m.TopicID {
				break
			}
		}
	}
	return found
}

// known refuses to go on where a replay was that the store knows nothing of.
func (p *replaying) known(ctx context.Context, t topicShares, marks []Mark) error {
	for _, m := range marks {
		if p.req.Again || m.Replay == p.id || t.log(m) == nil {
			continue
		}
		_, err := p.roll.Replay(ctx, m.Replay)
		if errors.Is(err, ErrUnknown) {
			return fmt.Errorf("%w: the last replay, %s, was made with another incident store, or this store was recreated, so its records may be sent twice. "+
				"Pass --again to accept that", ErrRequest, m.Replay)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leave closes an outlet. What it might leave open is ended by whoever comes next.
func (p *replaying) leave(ctx context.Context, o Outlet) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastGrace)
	defer cancel()
	_ = o.Close(ctx)
}

// end writes down how it ended, unless that is for others to say.
func (p *replaying) end(ctx context.Context, err error) (Replay, error) {
	stopped := ctx.Err() != nil // Whatever the error says, that is the reason.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastGrace)
	defer cancel()
	state, why := ReplayStopped, ""
	switch {
	case errors.Is(err, ErrReplaced):
		return p.standing(), p.replaced(ctx, err)
	case p.unsettled.Load():
		return p.standing(), fmt.Errorf("%w; the last records sent will be recorded when replay %s is resumed or another replay starts", err, p.id)
	case err == nil:
		state = ReplayDone
	case stopped:
		why, err = "stopped by "+cmp.Or(p.req.By, "its user"), nil
	default:
		why = err.Error()
	}
	a, failed := p.roll.End(ctx, p.id, state, why)
	if failed != nil {
		return p.standing(), errors.Join(err, fmt.Errorf("end replay %s: %w", p.id, failed))
	}
	return a, err
}

// replaced says who runs now.
func (p *replaying) replaced(ctx context.Context, err error) error {
	all, _ := p.roll.Replays(ctx, recentReplays)
	for _, a := range all {
		if a.State == ReplayRunning && a.ID != p.id {
			err = fmt.Errorf("%w; running now: replay %s of %s", err, a.ID, a.Request.By)
		}
	}
	return err
}

// patiently lets the store be away for a while. What is under way when ctx ends may end.
func (r *Replayer) patiently(ctx context.Context, ask func(context.Context) error) error {
	began := time.Now()
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, 2*time.Second) {
		err := ask(ctx)
		if !errors.Is(err, ErrUnavailable) || time.Since(began) > r.opts.Patience {
			return err
		}
		if !rest(ctx, wait) {
			return err
		}
	}
}
