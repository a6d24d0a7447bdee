package connection

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

const (
	// AnyBrokerTimeout bounds one call of RequestAny, across all the brokers that it tries.
	AnyBrokerTimeout = 5 * time.Second
	// hedgeRequestAfter is how long RequestAny waits for a broker before it also asks the next.
	hedgeRequestAfter = 300 * time.Millisecond
	// alternateFor is how long AnyBroker.Rotate alternates between the same two brokers before it tries others.
	alternateFor = 5 * time.Second
)

// AnyBroker holds the connections for requests that any broker can answer, such as the producer's metadata requests (see
// RequestAny). Unlike Lookup, it runs requests concurrently and asks a second broker if the first is slow, so that one hung broker
// does not delay writes to the other brokers.
type AnyBroker struct {
	config *sarama.Config
	seeds  []string
	client *Client

	mu     sync.Mutex // guards the fields below; never held during I/O
	known  []string   // addresses from the metadata
	last   string     // address that Rotate last switched away from; it is tried last
	idle   *Link
	spare  *Link          // connection to the previous broker, kept for Rotate
	paired time.Time      // when Rotate began to alternate between the current two connections
	wg     sync.WaitGroup // counts the running attempts of RequestAny
}

// NewAnyBroker returns an AnyBroker that starts with the given bootstrap addresses. It does not connect yet.
func NewAnyBroker(config *sarama.Config, seeds []string) *AnyBroker {
	return &AnyBroker{config: config, seeds: seeds}
}

// SetBrokers sets the addresses that are tried before the bootstrap addresses.
func (a *AnyBroker) SetBrokers(addrs []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = addrs
	a.client.learn(addrs)
}

// candidates returns the broker connections that RequestAny tries, in order. All but the first are still unopened.
func (a *AnyBroker) candidates() []*Link {
	a.mu.Lock()
	defer a.mu.Unlock()
	var links []*Link
	if a.idle != nil {
		links = append(links, a.idle)
	}
	addrs := append(a.client.brokers(), a.known...)
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	seeds := slices.Clone(a.seeds)
	rand.Shuffle(len(seeds), func(i, j int) { seeds[i], seeds[j] = seeds[j], seeds[i] })
	addrs = append(addrs, seeds...)
	isLast := func(addr string) bool { return addr == a.last }
	if i := slices.IndexFunc(addrs, isLast); i >= 0 {
		addrs = append(slices.DeleteFunc(addrs, isLast), a.last)
	}
	for _, addr := range addrs {
		if !slices.ContainsFunc(links, func(l *Link) bool { return l.Addr == addr && l != a.idle }) {
			links = append(links, NewLink(a.config, addr))
		}
	}
	a.idle = nil
	return links
}

// keep stores a working connection for the next request, and closes the one stored before.
func (a *AnyBroker) keep(l *Link) {
	a.mu.Lock()
	old := a.idle
	a.idle = l
	a.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

// Rotate makes the next request go to another broker, to double-check that a topic is missing. Repeated calls alternate between
// two open connections. After a few seconds both are closed, in case both brokers have stale metadata.
func (a *AnyBroker) Rotate() {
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
	var over []*Link
	switch {
	case next != nil && (next.Addr == old.Addr || time.Since(a.paired) > alternateFor):
		a.idle, a.spare, over = nil, nil, []*Link{next, old}
	case !slices.Contains(a.known, old.Addr): // A bootstrap address may be an alias of a known broker.
		a.spare, over = nil, []*Link{old}
	}
	a.mu.Unlock()
	for _, l := range over {
		l.Close()
	}
}

// Close waits for unfinished attempts and closes the connections. It must not run during a request.
func (a *AnyBroker) Close() {
	a.wg.Wait()
	a.keep(nil)
	if a.spare != nil {
		a.spare.Close()
	}
}

// RequestAny sends a request to one broker, and also to the next when that one fails or is slow. It
// returns the first success.
func RequestAny[T any](ctx context.Context, a *AnyBroker, send func(*sarama.Broker) (T, error)) (T, error) {
	ctx, cancel := WithOpenTimeout(ctx, a.config, AnyBrokerTimeout, 1)
	defer cancel()
	// Do not return early if ctx has ended: the first candidate may be an open connection, and only requestOne would close it.
	return hedge(ctx, &a.wg, a.candidates(), hedgeRequestAfter, func(l *Link) (T, error) {
		return requestOne(ctx, a, l, send)
	})
}

func requestOne[T any](ctx context.Context, a *AnyBroker, l *Link, send func(*sarama.Broker) (T, error)) (T, error) {
	var none T
	stop := context.AfterFunc(ctx, l.Abort)
	if connected, _ := l.Broker.Connected(); !connected {
		if err := l.Open(AnyBrokerTimeout); err != nil {
			stop()
			l.Close()
			return none, err
		}
	}
	value, err := send(l.Broker)
	// Discard the connection if the request failed or ctx has ended. stop returns false if the end of ctx aborted the connection.
	if !stop() || err != nil {
		l.Close()
		return value, err
	}
	a.keep(l)
	return value, nil
}
