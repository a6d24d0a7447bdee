package produce

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/kafka/internal/connection"
)

const (
	// anyBrokerTimeout bounds a request over all brokers.
	anyBrokerTimeout = 5 * time.Second
	// hedgeAfter is when the next broker is tried in parallel.
	hedgeAfter = 300 * time.Millisecond
	// alternateFor is how long rotate alternates between the same two brokers.
	alternateFor = 5 * time.Second
)

// anyBroker sends Metadata and InitProducerId. Unlike connection.Lookup, it runs requests concurrently
// and hedges the whole request, so one hung broker delays no target.
type anyBroker struct {
	config *sarama.Config
	seeds  []string

	mu     sync.Mutex // guards the fields below; never held during I/O
	known  []string   // addresses from the metadata
	last   string     // address to try last
	idle   *connection.Link
	spare  *connection.Link // to the previous broker; see rotate
	paired time.Time        // when spare was first set
	wg     sync.WaitGroup   // attempts
}

func newAnyBroker(config *sarama.Config, seeds []string) *anyBroker {
	return &anyBroker{config: config, seeds: seeds}
}

func (a *anyBroker) setBrokers(addrs []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = addrs
}

// candidates returns the links to try, in order. The first may be open.
func (a *anyBroker) candidates() []*connection.Link {
	a.mu.Lock()
	defer a.mu.Unlock()
	var links []*connection.Link
	if a.idle != nil {
		links = append(links, a.idle)
	}
	addrs := slices.Clone(a.known)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	seeds := slices.Clone(a.seeds)
	rand.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	addrs = append(addrs, seeds...)
	isLast := func(addr string) bool { return addr == a.last }
	if i := slices.IndexFunc(addrs, isLast); i >= 0 {
		addrs = append(slices.DeleteFunc(addrs, isLast), a.last)
	}
	for _, addr := range addrs {
		if !slices.ContainsFunc(links, func(l *connection.Link) bool { return l.Addr == addr && l != a.idle }) {
			links = append(links, connection.NewLink(a.config, addr))
		}
	}
	a.idle = nil
	return links
}

// keep stores a working link for the next request.
func (a *anyBroker) keep(l *connection.Link) {
	a.mu.Lock()
	old := a.idle
	a.idle = l
	a.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

// rotate switches to another broker. It keeps the old link, so that missing topics do not cost a
// connection per request. After alternateFor it drops both, because both brokers may be stale.
func (a *anyBroker) rotate() {
	a.mu.Lock()
	old, next := a.idle, a.spare
	if old == nil {
		a.mu.Unlock()
		return
	}
	if next == nil {
		a.paired = time.Now()
	}
	a.last, a.idle, a.spare = old.Addr, next, old
	var over []*connection.Link
	switch {
	case next != nil && (next.Addr == old.Addr || time.Since(a.paired) > alternateFor):
		a.idle, a.spare, over = nil, nil, []*connection.Link{next, old}
	case !slices.Contains(a.known, old.Addr): // a seed may be an alias of a known broker
		a.spare, over = nil, []*connection.Link{old}
	}
	a.mu.Unlock()
	for _, l := range over {
		l.Close()
	}
}

// close must not run during a request.
func (a *anyBroker) close() {
	a.wg.Wait()
	a.keep(nil)
	if a.spare != nil {
		a.spare.Close()
	}
}

// requestAny tries the next broker when one fails or is slow, and returns the first success.
func requestAny[T any](ctx context.Context, a *anyBroker, send func(*sarama.Broker) (T, error)) (T, error) {
	ctx, cancel := connection.WithOpenTimeout(ctx, a.config, anyBrokerTimeout, 1)
	defer cancel()
	type answer struct {
		value T
		err   error
	}
	links := a.candidates()
	answers := make(chan answer, len(links))
	hedge := time.NewTimer(hedgeAfter)
	defer hedge.Stop()
	asked := 0
	ask := func() {
		if asked == len(links) {
			return
		}
		link := links[asked]
		asked++
		hedge.Reset(hedgeAfter)
		a.wg.Go(func() {
			value, err := requestOne(ctx, a, link, send)
			answers <- answer{value, err}
		})
	}
	// Start even if ctx has ended: the first link may be open, and requestOne closes it.
	ask()
	lastErr := connection.ErrAborted
	for failed := 0; ; ask() {
		select {
		case <-hedge.C:
		case got := <-answers:
			if got.err == nil {
				return got.value, nil
			}
			lastErr = got.err
			if failed++; failed == len(links) {
				var none T
				return none, lastErr
			}
		case <-ctx.Done():
			var none T
			return none, errors.Join(lastErr, ctx.Err())
		}
	}
}

func requestOne[T any](ctx context.Context, a *anyBroker, l *connection.Link, send func(*sarama.Broker) (T, error)) (T, error) {
	var none T
	stop := context.AfterFunc(ctx, l.Abort)
	if connected, _ := l.Broker.Connected(); !connected {
		if err := l.Open(anyBrokerTimeout); err != nil {
			stop()
			l.Close()
			return none, err
		}
	}
	value, err := send(l.Broker)
	// If ctx has ended, the link was aborted.
	if !stop() || err != nil {
		l.Close()
		return value, err
	}
	a.keep(l)
	return value, nil
}
