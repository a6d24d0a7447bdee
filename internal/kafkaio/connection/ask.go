package connection

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/IBM/sarama"
)

const (
	// LookupTimeout bounds a small request that one particular broker answers from memory.
	LookupTimeout = 2 * time.Second
	// AskTimeout bounds one broker's answer to Ask. It is longer, because a hung broker delays Ask only by hedgeAfter.
	AskTimeout = 5 * time.Second
	// hedgeAfter is how long Ask waits for a broker before it also asks the next.
	hedgeAfter = 300 * time.Millisecond
)

// Ask sends a request that any broker can answer, and returns the first response. It stays with one broker, and also asks the
// next when that one fails or is slow. Its errors are final.
func Ask[Req, Resp any](ctx context.Context, h *Handle, method func(*sarama.Broker, *Req) (Resp, error), req *Req) (Resp, error) {
	answer, err := h.ask(ctx, func(b *sarama.Broker) (any, error) {
		own := *req // sarama changes the version, and attempts may overlap.
		return method(b, &own)
	})
	resp, _ := answer.(Resp)
	return resp, err
}

type attempt struct {
	addr     string
	response any
	err      error
}

func (h *Handle) ask(ctx context.Context, request Request) (any, error) {
	addrs := h.candidates()
	// Once there is a response, the other attempts run to their end, because aborting one would cost its connection.
	attempts, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, abort)()
	results := make(chan attempt, len(addrs))
	var errs []error
	for started := 0; len(errs) < len(addrs); {
		var hedge <-chan time.Time
		if started < len(addrs) {
			h.start(attempts, addrs[started], request, results)
			started++
			hedge = time.After(hedgeAfter)
		}
		select {
		case <-hedge:
		case <-ctx.Done():
			return nil, noAnswer(append(errs, context.Cause(ctx)))
		case r := <-results:
			if r.err == nil {
				h.answered(r.addr)
				return r.response, nil
			}
			if errors.Is(r.err, sarama.ErrUnsupportedVersion) { // Another broker would not support the request either.
				return nil, FinalError{r.err}
			}
			errs = append(errs, r.err)
		}
	}
	return nil, noAnswer(errs)
}

func noAnswer(errs []error) error {
	err := errors.Join(errs...)
	if errors.Is(err, ErrLogin) {
		return FinalError{fmt.Errorf("cannot log in: %w", err)}
	}
	return FinalError{fmt.Errorf("no broker answers: %w", err)}
}

// start asks one broker in the background.
func (h *Handle) start(ctx context.Context, addr string, request Request, results chan<- attempt) {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	a, err := h.use()
	if err != nil {
		results <- attempt{err: err}
		return
	}
	a.goroutines.Go(func() {
		r, reused := h.askAt(ctx, addr, request)
		if reused && IsTransport(r.err) { // The broker may only have lost that connection.
			r, _ = h.askAt(ctx, addr, request)
		}
		results <- r
	})
}

func (h *Handle) askAt(ctx context.Context, addr string, request Request) (r attempt, reused bool) {
	r.addr = addr
	timeout := max(AskTimeout, h.Config.Net.DialTimeout)
	r.err = h.Borrow(ctx, addr, timeout, func(ctx context.Context, c *Conn) error {
		reused = c.link.served.Load()
		return c.Do(ctx, timeout, func(b *sarama.Broker) (_ any, err error) {
			r.response, err = request(b)
			return r.response, err
		})
	})
	return r, reused
}

// candidates returns the addresses that Ask tries, in order: the broker that answered last, the other brokers, the bootstrap
// addresses, and at last those that have just refused a connection.
func (h *Handle) candidates() []string {
	c := h.client
	c.mu.Lock()
	defer c.mu.Unlock()
	a, err := h.use()
	if err != nil {
		return c.seeds
	}
	first := slices.Index(c.brokers, cmp.Or(h.last, a.last))
	if first < 0 { // A bootstrap alias is not asked again while a broker answers, because it may be pointed elsewhere.
		first = c.spread % max(len(c.brokers), 1)
	} else if h.rotate {
		first++
	}
	order := slices.Concat(c.brokers[first:], c.brokers[:first], c.seeds)
	var healthy, failing []string
	for i, addr := range order {
		switch p := a.pools[h.poolKey(addr)]; {
		case slices.Index(order, addr) < i:
		case p != nil && p.empty() && p.backoff.failing():
			failing = append(failing, addr)
		default:
			healthy = append(healthy, addr)
		}
	}
	return append(healthy, failing...)
}

func (h *Handle) answered(addr string) {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	if !h.rotate { // A second opinion says nothing against the broker that the others use.
		h.active.last = addr
	}
	h.last = addr
	h.rotate = false
}

// Rotate makes the handle's next Ask go to another broker, because a partitioned or restarted one may serve stale metadata.
func (h *Handle) Rotate() {
	h.client.mu.Lock()
	defer h.client.mu.Unlock()
	h.rotate = true
}
