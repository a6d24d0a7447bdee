package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/dev/load"
)

// RetryOptions configure RunRetry.
type RetryOptions struct {
	Binary   string          // the path of the scheduler binary
	Payments int             // the number of payments to write
	Pace     time.Duration   // the interval between two payments
	Ladder   []time.Duration // the intervals before the first, second and later retries
	// The simulated payment provider goes down once OutageAfter payments are charged, and stays down for Outage.
	OutageAfter int
	Outage      time.Duration
	Reading     time.Duration // the pause before the replay, which gives the user time to read the error groups
	Out         io.Writer
	Live        bool // Out is a terminal: redraw one line instead of adding lines
	// OpenDesk opens the dead-letter store that is configured in a scheduler's configuration file. ShowGroups prints
	// error groups. Package cli supplies both functions.
	OpenDesk   func(ctx context.Context, file string) (deadletter.Operations, error)
	ShowGroups func(w io.Writer, groups []deadletter.Group) error
}

// These are the retry demo's topics, with the names that `scheduler topics create --topic payments --consumer-group billing` gives.
const (
	paymentsTopic = "payments"
	retriesTopic  = "payments-retry"
	returnsTopic  = "payments-billing-redelivery"
	unpaidTopic   = "payments-dlq"

	billing = "billing" // the consumer group
)

var paymentTopics = []devbroker.Topic{{Name: paymentsTopic, Partitions: 4}, {Name: retriesTopic, Partitions: 4}, {Name: returnsTopic, Partitions: 4}, {Name: unpaidTopic, Partitions: 1}}

const (
	rowEvery   = 100 * time.Millisecond // the time between two updates of the status line
	stuckAfter = 20 * time.Second       // without progress for this long, missing payments count as lost
)

// RunRetry runs the retry demo. A consumer charges payments: some fail temporarily, some permanently, and some during
// a simulated outage. At the end the dead letters are replayed. The result is valid if the error is nil.
func RunRetry(ctx context.Context, o RetryOptions) (RetryResult, error) {
	env, err := newEnvironment(o.Binary, o.settings, paymentTopics...)
	if err != nil {
		return RetryResult{}, err
	}
	s := &retryDemo{
		o: o, view: view{out: o.Out, live: o.Live, every: time.Second, began: time.Now()}, child: env.child,
		ledger: newLedger(o.Payments, time.Now()), provider: newProvider(), observations: make(chan observation),
	}
	err = s.run(ctx, env.broker.Addr())
	res := s.ledger.result()
	res.Open = s.open
	return res, env.close(ctx, o.Out, err, res.Kept())
}

// settings returns the YAML that sets the retry policy and enables the DLQ service.
func (o RetryOptions) settings(dir string) string {
	return fmt.Sprintf(`dead_letters:
  enabled: true
  data_dir: %q
sources:
  - topics: ["*-retry"]
    retry: {steps: [%s], jitter: 0.2}
`, dir, listed(o.Ladder))
}

func listed(steps []time.Duration) string {
	var names []string
	for _, s := range steps {
		names = append(names, s.String())
	}
	return strings.Join(names, ", ")
}

// retryDemo is the state of one call of RunRetry. Only the goroutine that runs the watch method may use the ledger field.
type retryDemo struct {
	o            RetryOptions
	view         view
	child        *child
	ledger       *ledger
	provider     *provider
	observations chan observation
	outage       <-chan time.Time // fires when the payment provider's outage ends; nil at other times
	hadOutage    bool
	open         int // dead letters in the state deadletter.Open at the end of the demo
}

func (s *retryDemo) run(ctx context.Context, brokers string) error {
	fmt.Fprintf(s.o.Out, `Starting an embedded broker on %s, a scheduler process and a consumer that charges
%d payments. Failed payments are retried after %s, then sent to %s.

One character per payment:  . processing  1-%d waiting for that retry  + charged  x dead-lettered

`, brokers, s.o.Payments, listed(s.o.Ladder), unpaidTopic, len(s.o.Ladder))
	if err := s.child.start(); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return pay(ctx, brokers, s.o.Payments, s.o.Pace) })
	g.Go(func() error { return read(ctx, brokers, paymentTopics, s.observe) })
	g.Go(func() error { return consume(ctx, brokers, s.provider) })
	err := s.watch(ctx)
	if err == nil {
		err = s.replayDeadLetters(ctx)
	}
	stop()
	if werr := g.Wait(); !errors.Is(werr, context.Canceled) && !errors.Is(err, werr) {
		err = errors.Join(err, werr)
	}
	return err
}

// consume runs the retry consumer that charges the payments, until ctx ends.
func consume(ctx context.Context, brokers string, p *provider) error {
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{
		Options:         kafka.Options{Brokers: []string{brokers}},
		ConsumerOptions: retry.ConsumerOptions{Group: billing, Topics: []string{paymentsTopic}, Workers: 8},
	}, p.service(), zap.NewNop(), nil)
	if err != nil {
		return err
	}
	return c.Run(ctx)
}

func pay(ctx context.Context, brokers string, n int, every time.Duration) error {
	return withSender(ctx, brokers, func(s *load.Sender) error {
		return sendEvery(ctx, s, paymentsTopic, every, n, func(i int) (delay.Outgoing, error) {
			cents := any(100 * (i + 1))
			if behaviourOf(i) == textAmount {
				cents = fmt.Sprint(cents)
			}
			value, err := json.Marshal(map[string]any{"id": paymentID(i), "number": i, "cents": cents})
			return delay.Outgoing{Topic: paymentsTopic, Key: []byte(paymentID(i)), Value: value}, err
		})
	})
}

// observe passes a record from any of the demo's topics to the goroutine that tracks the payments (see watch).
func (s *retryDemo) observe(ctx context.Context, rec *delay.Record, _ time.Time) {
	seen, err := observationOf(rec)
	if err != nil {
		return // not written by the demo
	}
	_ = post(ctx, s.observations, seen) // Fails only if ctx ends, which also stops the reader.
}

// watch tracks the payments, and starts and ends the payment provider's outage, until no payment is in progress.
func (s *retryDemo) watch(ctx context.Context) error {
	tick := time.NewTicker(rowEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.child.Done():
			return errors.Join(errors.New("the scheduler exited before the demo finished"), s.child.exitError())
		case seen := <-s.observations:
			s.ledger.seen(seen, time.Now())
			if d := seen.dead; d != nil {
				s.view.say("%s is a dead letter: %s", d.Payment, d.Reason)
			}
		case <-s.outage:
			s.outage = nil
			s.provider.setDown(false)
			s.view.say("the provider is back; %d payments are waiting for a retry", s.ledger.waiting())
		case now := <-tick.C:
			charged, again := s.provider.charges()
			s.ledger.setCharged(charged, again, now)
			s.startOutage()
			s.view.draw("%s  charged %d", s.ledger.row(), len(charged))
			if s.finished(now) {
				s.view.finish()
				return nil
			}
		}
	}
}

// startOutage starts the payment provider's one simulated outage, if enough payments have been charged.
func (s *retryDemo) startOutage() {
	if s.hadOutage || s.o.Outage == 0 || len(s.ledger.charged) < s.o.OutageAfter {
		return
	}
	s.hadOutage = true
	s.provider.setDown(true)
	s.outage = time.After(s.o.Outage)
	s.view.say("the provider is down: every charge fails")
}

// finished reports whether the demo should end: after quietFor without new records if every payment is charged or
// dead-lettered, and otherwise after the longer stuckAfter.
func (s *retryDemo) finished(now time.Time) bool {
	quiet := now.Sub(s.ledger.progress)
	return quiet > stuckAfter || s.ledger.settled() && quiet > quietFor
}
