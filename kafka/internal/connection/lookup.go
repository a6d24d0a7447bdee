package connection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

const (
	// LookupTimeout bounds what one broker may take for a question that any broker can
	// answer from memory; after it the next one is asked.
	LookupTimeout = 2 * time.Second
	// hedgeAfter is how long one broker may take to introduce itself before the next is
	// tried beside it.
	hedgeAfter = 250 * time.Millisecond
)

// Lookup asks whichever broker answers: who coordinates the group, which partitions
// there are. It remembers the broker that answered last and goes on to the next
// address when that one fails, so a broker that is gone, or takes connections and
// never answers, costs a moment and nothing else.
type Lookup struct {
	config *sarama.Config
	// seeds are the configured addresses. They stay: they may be the only names that
	// survive when every broker gets another address.
	seeds  []string
	ctx    context.Context //nolint:containedctx // the lookup's own: close ends it, and with it a question under way
	cancel context.CancelFunc

	mu    sync.Mutex // one question at a time; guards addrs and link
	addrs []string   // to try, best first
	link  *Link      // to the broker that answered last; nil: none
}

func NewLookup(config *sarama.Config, brokers []string) *Lookup {
	l := &Lookup{config: config, seeds: brokers, addrs: slices.Clone(brokers)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Do puts the question to one broker after the other until one answers it.
func (l *Lookup) Do(ctx context.Context, request func(*sarama.Broker) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	if l.link != nil {
		// It may have been closed for idleness since, which says nothing of the broker: its
		// address is tried again like the others.
		if err := l.send(ctx, request); err == nil || isFinal(err) {
			return err
		}
	}
	var errs []error
	for left := slices.Clone(l.addrs); len(left) > 0 && ctx.Err() == nil; {
		var failed map[string]error
		l.link, failed = l.openAny(ctx, left)
		for addr, err := range failed {
			errs = append(errs, err)
			l.demote(addr)
		}
		if l.link == nil {
			break
		}
		addr := l.link.Addr
		err := l.send(ctx, request)
		if err == nil || isFinal(err) {
			return err
		}
		errs = append(errs, err)
		l.demote(addr)
		left = slices.DeleteFunc(left, func(a string) bool { return a == addr || failed[a] != nil })
	}
	if ctx.Err() != nil {
		errs = append(errs, context.Cause(ctx))
	}
	return fmt.Errorf("no broker answers: %w", errors.Join(errs...))
}

// FinalError is an answer that another broker would give as well.
type FinalError struct{ Err error }

func (r FinalError) Error() string { return r.Err.Error() }

// Unwrap gives the broker's error.
func (r FinalError) Unwrap() error { return r.Err }

func isFinal(err error) bool {
	var r FinalError
	return errors.As(err, &r)
}

// send asks the broker at hand. One that fails is let go.
func (l *Lookup) send(ctx context.Context, request func(*sarama.Broker) error) error {
	err := l.link.do(ctx, LookupTimeout, request)
	if err == nil || isFinal(err) {
		return err
	}
	err = fmt.Errorf("broker %s: %w", l.link.Addr, Simplify(err))
	l.drop()
	return err
}

// openAny connects to the first broker that introduces itself. The next is tried when
// one has failed, or takes its time: those that take connections and say nothing
// would have to be waited for one after the other otherwise.
func (l *Lookup) openAny(ctx context.Context, addrs []string) (first *Link, failed map[string]error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan openResult)
	failed = map[string]error{}
	next := time.NewTimer(0)
	defer next.Stop()
	for running := 0; ; {
		select {
		case <-next.C:
			if len(addrs) > 0 && first == nil && ctx.Err() == nil {
				go l.openOne(ctx, addrs[0], results)
				addrs, running = addrs[1:], running+1
				next.Reset(hedgeAfter)
			}
		case r := <-results:
			running--
			switch {
			case r.err == nil && first == nil:
				first = r.link
				cancel()
			case r.err == nil:
				r.link.Close() // it came second
			case ctx.Err() == nil:
				failed[r.link.Addr] = r.err
				next.Reset(0)
			}
		}
		if running == 0 && (first != nil || len(addrs) == 0 || ctx.Err() != nil) {
			return first, failed
		}
	}
}

// openResult is how an attempt to connect went.
type openResult struct {
	link *Link
	err  error
}

func (l *Lookup) openOne(ctx context.Context, addr string, results chan<- openResult) {
	link := NewLink(l.config, addr)
	stop := context.AfterFunc(ctx, link.Abort)
	err := link.Open(ConnectTimeout)
	if !stop() && err == nil {
		link.Close()
		err = ErrAborted
	}
	results <- openResult{link, err}
}

func (l *Lookup) drop() {
	if l.link != nil {
		l.link.Close()
		l.link = nil
	}
}

// demote puts an address behind the others.
func (l *Lookup) demote(addr string) {
	if i := slices.Index(l.addrs, addr); i >= 0 {
		l.addrs = append(slices.Delete(l.addrs, i, i+1), addr)
	}
}

// setBrokers takes the brokers that an answer names for those that there are. It is for
// questions, which hold the lock.
func (l *Lookup) setBrokers(brokers []*sarama.Broker) {
	now := make([]string, 0, len(brokers))
	for _, b := range brokers {
		now = append(now, b.Addr())
	}
	l.addrs = slices.DeleteFunc(l.addrs, func(addr string) bool {
		return !slices.Contains(now, addr) && !slices.Contains(l.seeds, addr)
	})
	for _, addr := range now {
		if !slices.Contains(l.addrs, addr) {
			l.addrs = append(l.addrs, addr)
		}
	}
}

// Rotate makes the next question go to another broker. A broker that is cut off from
// its cluster, or has just started, answers with what it knows.
func (l *Lookup) Rotate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.link != nil {
		addr := l.link.Addr
		l.drop()
		l.demote(addr)
	}
}

// Close ends a question under way and all later ones.
func (l *Lookup) Close() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop()
}

// coordinator finds the broker that coordinates a group, or the transactions of an id.
func (l *Lookup) coordinator(ctx context.Context, kind sarama.CoordinatorType, name string) (addr string, err error) {
	req := &sarama.FindCoordinatorRequest{Version: 2, CoordinatorKey: name, CoordinatorType: kind}
	if l.config.Version.IsAtLeast(sarama.V2_4_0_0) {
		req.Version = 3
	}
	err = l.Do(ctx, func(b *sarama.Broker) error {
		resp, err := b.FindCoordinator(req)
		switch {
		case err != nil:
			return err
		case resp.Err != sarama.ErrNoError:
			return FinalError{resp.Err}
		case resp.Coordinator == nil:
			return FinalError{sarama.ErrConsumerCoordinatorNotAvailable}
		}
		addr = resp.Coordinator.Addr()
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("find the coordinator of %s %q: %w", keyKinds[kind], name, err)
	}
	return addr, nil
}

// keyKinds is what a coordinator is for.
var keyKinds = map[sarama.CoordinatorType]string{
	sarama.CoordinatorGroup:       "group",
	sarama.CoordinatorTransaction: "transactional id",
}
