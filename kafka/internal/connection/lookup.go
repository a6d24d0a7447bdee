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
	// LookupTimeout bounds a request that any broker answers from memory.
	LookupTimeout = 2 * time.Second
	// hedgeDialAfter is how long a Lookup waits for a connection before it also dials the next broker.
	hedgeDialAfter = 250 * time.Millisecond
)

// Lookup sends requests that any broker can answer. It stays with a broker until that one fails.
type Lookup struct {
	config *sarama.Config
	client *Client
	// seeds are the bootstrap addresses. They are never dropped: they may be the only valid ones after all
	// brokers change address.
	seeds  []string
	ctx    context.Context //nolint:containedctx // Close cancels it
	cancel context.CancelFunc

	mu    sync.Mutex // guards addrs and link; held for a whole request
	addrs []string   // broker addresses in the order in which they are tried
	link  *Link      // connection to the broker that answered last, or nil
}

// NewLookup returns a Lookup that starts with the given bootstrap addresses. It does not connect yet.
func NewLookup(config *sarama.Config, brokers []string) *Lookup {
	l := &Lookup{config: config, seeds: brokers, addrs: slices.Clone(brokers)}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// Do tries one broker after another until the request succeeds or returns a FinalError.
func (l *Lookup) Do(ctx context.Context, request func(*sarama.Broker) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.ctx, cancel)()
	if l.link != nil {
		// Try the open connection first. If that fails, the loop below still includes this broker, because the broker may only
		// have closed an idle connection.
		if err := l.send(ctx, request); err == nil || isFinal(err) {
			return err
		}
	}
	for _, addr := range l.client.brokers() {
		if !slices.Contains(l.addrs, addr) {
			l.addrs = append(l.addrs, addr)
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
	err := errors.Join(errs...)
	if errors.Is(err, ErrLogin) {
		return fmt.Errorf("cannot log in: %w", err)
	}
	return fmt.Errorf("no broker answers: %w", err)
}

// FinalError wraps an error that every broker would return, so that Lookup.Do tries no other broker.
type FinalError struct{ Err error }

func (r FinalError) Error() string { return r.Err.Error() }

func (r FinalError) Unwrap() error { return r.Err }

func isFinal(err error) bool {
	var r FinalError
	return errors.As(err, &r)
}

// send runs the request on the current connection, and closes that connection if the request fails.
func (l *Lookup) send(ctx context.Context, request func(*sarama.Broker) error) error {
	err := l.link.do(ctx, max(LookupTimeout, l.config.Net.DialTimeout), request)
	if err == nil || isFinal(err) {
		return err
	}
	if errors.Is(err, sarama.ErrUnsupportedVersion) {
		return FinalError{Err: err} // sarama has sent nothing, and another broker would not support the request either.
	}
	err = fmt.Errorf("broker %s: %w", l.link.Addr, Simplify(err))
	l.drop()
	return err
}

// openAny returns the first connection that opens, or nil, and the errors of the addresses that failed.
func (l *Lookup) openAny(ctx context.Context, addrs []string) (first *Link, failed map[string]error) {
	ctx, cancel := context.WithCancel(ctx)
	var (
		attempts sync.WaitGroup
		mu       sync.Mutex // guards opened and failed
		opened   []*Link
	)
	failed = map[string]error{}
	first, _ = hedge(ctx, &attempts, addrs, hedgeDialAfter, func(addr string) (*Link, error) {
		link, err := l.openOne(ctx, addr)
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			opened = append(opened, link)
		} else if ctx.Err() == nil {
			failed[addr] = err
		}
		return link, err
	})
	cancel()
	attempts.Wait()
	for _, link := range opened {
		if link != first {
			link.Close()
		}
	}
	return first, failed
}

func (l *Lookup) openOne(ctx context.Context, addr string) (*Link, error) {
	link := NewLink(l.config, addr)
	stop := context.AfterFunc(ctx, link.Abort)
	err := link.Open(0)
	if !stop() && err == nil {
		link.Close()
		err = ErrAborted
	}
	return link, err
}

func (l *Lookup) drop() {
	if l.link != nil {
		l.link.Close()
		l.link = nil
	}
}

func (l *Lookup) demote(addr string) {
	if i := slices.Index(l.addrs, addr); i >= 0 {
		l.addrs = append(slices.Delete(l.addrs, i, i+1), addr)
	}
}

// setBrokers replaces the known broker addresses. The caller holds mu.
func (l *Lookup) setBrokers(brokers []*sarama.Broker) {
	now := make([]string, 0, len(brokers))
	for _, b := range brokers {
		now = append(now, b.Addr())
	}
	l.client.learn(now)
	l.addrs = slices.DeleteFunc(l.addrs, func(addr string) bool {
		return !slices.Contains(now, addr) && !slices.Contains(l.seeds, addr)
	})
	for _, addr := range now {
		if !slices.Contains(l.addrs, addr) {
			l.addrs = append(l.addrs, addr)
		}
	}
}

// Rotate makes the next request go to another broker, because a partitioned or restarted broker may serve
// stale metadata.
func (l *Lookup) Rotate() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.link != nil {
		addr := l.link.Addr
		l.drop()
		l.demote(addr)
	}
}

// Close fails the request in flight and all later ones.
func (l *Lookup) Close() {
	l.cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop()
}

func (l *Lookup) coordinator(ctx context.Context, kind sarama.CoordinatorType, name string) (addr string, err error) {
	if l.client != nil && len(l.client.brokers()) == 0 {
		_, _ = l.Cluster(ctx) // FindCoordinator names no other broker. If this fails, so does the request below.
	}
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

var keyKinds = map[sarama.CoordinatorType]string{
	sarama.CoordinatorGroup:       "group",
	sarama.CoordinatorTransaction: "transactional id",
}
