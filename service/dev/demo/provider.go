package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"

	"delay-scheduler/delay"
	"delay-scheduler/retry"
)

// payment is the JSON value of a record in the business topic. Its Number decides whether and how charging it fails.
type payment struct {
	ID     string `json:"id"`
	Number int    `json:"number"`
	Cents  int    `json:"cents"`
}

// nextPayment is like payment, but also accepts the amount as a JSON string. The demo's consumer switches to this
// type to simulate a bug fix before the replay.
type nextPayment struct {
	ID     string      `json:"id"`
	Number int         `json:"number"`
	Cents  json.Number `json:"cents"`
}

// behaviour is how the simulated payment provider responds to a payment.
type behaviour int

const (
	succeeds   behaviour = iota
	flaky                // succeeds after a few retries
	declined             // fails permanently
	locked               // fails temporarily, until its retries are used up
	textAmount           // its amount is a JSON string, which the consumer cannot decode
)

// behaviourOf assigns a behaviour to a payment number. The first 20 payments include every behaviour.
func behaviourOf(number int) behaviour {
	switch {
	case number == 11:
		return locked
	case number == 15:
		return textAmount
	case number%17 == 7:
		return declined
	case number%5 == 3:
		return flaky
	}
	return succeeds
}

// retriesNeeded returns how many retries a flaky payment needs: one to three.
func retriesNeeded(number int) int { return 1 + number/5%3 }

// These are the payment provider's errors. Each has its own type, because a dead letter shows the type as its error class.
type (
	cardDeclined  string
	accountLocked string
	unavailable   string
)

func (e cardDeclined) Error() string  { return string(e) }
func (e accountLocked) Error() string { return string(e) }
func (e unavailable) Error() string   { return string(e) }

// provider is a simulated payment provider. It is idempotent: a repeated charge succeeds without charging again.
type provider struct {
	mu      sync.Mutex // guards all below: a consumer handles several payments at a time
	down    bool
	fixed   bool
	charged map[int]int // how many retries each charged payment needed, by payment number
	again   int         // requests for payments that were already charged
}

func newProvider() *provider { return &provider{charged: map[int]int{}} }

// service returns the handler of the payments consumer. It rejects an amount that is a JSON string until fixCauses is called.
func (p *provider) service() retry.Handler {
	present := retry.JSON(func(_ context.Context, pay payment, rec *delay.Record) error { return p.handle(pay.Number, rec) })
	next := retry.JSON(func(_ context.Context, pay nextPayment, rec *delay.Record) error { return p.handle(pay.Number, rec) })
	return func(ctx context.Context, rec *delay.Record) error {
		if p.isFixed() {
			return next(ctx, rec)
		}
		return present(ctx, rec)
	}
}

// handle charges a payment. Like any application's handler, it returns nil, a temporary error or a permanent one.
func (p *provider) handle(payment int, rec *delay.Record) error {
	retries := headerInt(rec, delay.HeaderRetryAttempt)
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, done := p.charged[payment]; done {
		p.again++
		return nil
	}
	switch kind := behaviourOf(payment); {
	case p.fixed:
	case p.down:
		return retry.Temporary(unavailable("503: the provider does not answer"))
	case kind == declined:
		return retry.Permanent(cardDeclined("the card was reported stolen"))
	case kind == locked:
		return retry.Temporary(accountLocked("the account is in use, try again later"))
	case kind == flaky && retries < retriesNeeded(payment):
		return retry.Temporary(unavailable("504: no answer in time"))
	}
	p.charged[payment] = retries
	return nil
}

func (p *provider) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// fixCauses makes every payment succeed from now on.
func (p *provider) fixCauses() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fixed = true
}

func (p *provider) isFixed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.fixed
}

// charges returns the retries that each charged payment needed, and the number of repeated charges.
func (p *provider) charges() (byNumber map[int]int, again int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.charged), p.again
}

func headerInt(rec *delay.Record, name string) int {
	n, err := strconv.Atoi(string(delay.Find(rec.Headers, name)))
	if err != nil {
		return 0
	}
	return n
}

func paymentID(number int) string { return fmt.Sprintf("payment-%02d", number+1) }

var errNoPayment = errors.New("no payment of the demonstration")

func numberOf(id []byte) (int, error) {
	var n int
	if _, err := fmt.Sscanf(string(id), "payment-%d", &n); err != nil || n < 1 {
		return 0, errNoPayment
	}
	return n - 1, nil
}
