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
	// anyBrokerTimeout bounds a question that any broker can answer from memory.
	anyBrokerTimeout = 5 * time.Second
	// hedgeAfter is when another broker is asked as well: one that hangs must not hold
	// up what all the others know.
	hedgeAfter = 300 * time.Millisecond
	// alternateFor is for how long the same two brokers are asked in turn.
	alternateFor = 5 * time.Second
)

// anyBroker puts questions to any broker that answers, on connections of its own.
type anyBroker struct {
	config *sarama.Config
	seeds  []string

	mu     sync.Mutex // guards what follows; held for no I/O
	known  []string   // addresses from the metadata
	last   string     // the one to ask after all others; "": none
	idle   *connection.Link
	spare  *connection.Link // to the one before, see another
	paired time.Time        // since when there is one
	wg     sync.WaitGroup   // attempts
}

func newAnyBroker(config *sarama.Config, seeds []string) *anyBroker {
	return &anyBroker{config: config, seeds: seeds}
}

// setBrokers replaces the addresses that are asked before the seeds.
func (a *anyBroker) setBrokers(addrs []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = addrs
}

// candidates are whom to ask, in order. The first may be connected already.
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

// keep takes a connection that has answered for the next question.
func (a *anyBroker) keep(l *connection.Link) {
	a.mu.Lock()
	old := a.idle
	a.idle = l
	a.mu.Unlock()
	if old != nil {
		old.Close()
	}
}

// rotate has the next question put to another broker than the one that answered last. That
// one's connection is kept for a while: where topics are missing the two are asked in turn.
// Then others have their say, because both may be cut off.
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
	case !slices.Contains(a.known, old.Addr): // It may be a seed, which is another name of a broker.
		a.spare, over = nil, []*connection.Link{old}
	}
	a.mu.Unlock()
	for _, l := range over {
		l.Close()
	}
}

// close ends everything. No question may be on its way.
func (a *anyBroker) close() {
	a.wg.Wait()
	a.keep(nil)
	if a.spare != nil {
		a.spare.Close()
	}
}

// requestAny puts a question to one broker after the other, the next when the one before
// fails or takes long, until one answers.
func requestAny[T any](ctx context.Context, a *anyBroker, send func(*sarama.Broker) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeout(ctx, anyBrokerTimeout)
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
	// The first is asked even if ctx has ended: its connection may be open, and whoever
	// asks is who closes it.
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

// requestOne puts a question to one broker and keeps the connection if it answered.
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
	// If ctx has ended the connection is gone, whatever it has answered.
	if !stop() || err != nil {
		l.Close()
		return value, err
	}
	a.keep(l)
	return value, nil
}
