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

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

// RetryOptions are those of the demonstration of retries.
type RetryOptions struct {
	Binary   string          // the scheduler
	Payments int             // how many are written
	Pace     time.Duration   // between two of them
	Ladder   []time.Duration // the intervals before the first, second and later retries
	// The provider stops answering once that many payments are charged, for as long.
	OutageAfter int
	Outage      time.Duration
	Reading     time.Duration // what died is there to be read for so long, before it is dealt with
	Out         io.Writer
	Live        bool // Out is a terminal: redraw one line instead of adding lines
	// OpenDesk gives the desk for dead letters by a scheduler's file, and ShowGroups prints
	// what is on it, both as people get them.
	OpenDesk   func(ctx context.Context, file string) (deadletter.Desk, error)
	ShowGroups func(w io.Writer, groups []deadletter.Group) error
}

// The topics of the demonstration, as `scheduler topics create --topic payments --group
// billing` names them.
const (
	paymentsTopic = "payments"
	retriesTopic  = "payments-retry"
	returnsTopic  = "payments-billing-redelivery"
	unpaidTopic   = "payments-dlq"

	billing = "billing" // the consumer group
)

var paymentTopics = []devbroker.Topic{{Name: paymentsTopic, Partitions: 4}, {Name: retriesTopic, Partitions: 4}, {Name: returnsTopic, Partitions: 4}, {Name: unpaidTopic, Partitions: 1}}

// Times of the demonstration of retries.
const (
	rowEvery   = 100 * time.Millisecond // how often the row of payments is looked at
	stuckAfter = 20 * time.Second       // without any progress what is missing is called lost
)

// RunRetry carries the demonstration of retries out: a consumer whose provider fails in
// every way there is, and what is done about it in the end. The result is valid when err is nil.
func RunRetry(ctx context.Context, o RetryOptions) (RetryResult, error) {
	scene, err := newScene(o.Binary, o.settings, paymentTopics...)
	if err != nil {
		return RetryResult{}, err
	}
	s := &retryShow{
		o: o, view: view{out: o.Out, live: o.Live, every: time.Second, began: time.Now()}, child: scene.child,
		books: newBooks(o.Payments, time.Now()), provider: newProvider(), sightings: make(chan sighting),
	}
	err = s.run(ctx, scene.broker.Addr())
	res := s.books.result()
	res.Open = s.open
	return res, scene.close(ctx, o.Out, err, res.Kept())
}

// settings are the retry policy in the scheduler's file, and that it looks after dead
// letters.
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

// retryShow is a demonstration of retries under way. Its books belong to the goroutine of
// watch.
type retryShow struct {
	o         RetryOptions
	view      view
	child     *child
	books     *books
	provider  *provider
	sightings chan sighting
	outage    <-chan time.Time // its end; nil: there is none now
	hadOutage bool
	open      int // dead letters that nobody has dealt with, in the end
}

func (s *retryShow) run(ctx context.Context, brokers string) error {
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
	g.Go(func() error { return read(ctx, brokers, paymentTopics, s.saw) })
	g.Go(func() error { return consume(ctx, brokers, s.provider) })
	err := s.watch(ctx)
	if err == nil {
		err = s.mend(ctx)
	}
	stop()
	if werr := g.Wait(); !errors.Is(werr, context.Canceled) && !errors.Is(err, werr) {
		err = errors.Join(err, werr)
	}
	return err
}

// consume is the service: the template, and a handler.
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

// pay writes the payments.
func pay(ctx context.Context, brokers string, n int, every time.Duration) (err error) {
	w, err := newWriter(brokers, n)
	if err != nil {
		return err
	}
	defer func() { err = w.close(ctx, err) }()
	pace := time.NewTicker(every)
	defer pace.Stop()
	for i := range n {
		cents := any(100 * (i + 1))
		if temperOf(i) == ahead {
			cents = fmt.Sprint(cents)
		}
		value, err := json.Marshal(map[string]any{"id": paymentID(i), "number": i, "cents": cents})
		if err != nil {
			return err
		}
		w.producer.Produce(paymentsTopic, []delay.Outgoing{{Topic: paymentsTopic, Key: []byte(paymentID(i)), Value: value}})
		select {
		case <-pace.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// saw reports a record in one of the topics.
func (s *retryShow) saw(ctx context.Context, rec *delay.Record, _ time.Time) {
	seen, err := sightingOf(rec)
	if err != nil {
		return // not one of ours
	}
	select {
	case s.sightings <- seen:
	case <-ctx.Done():
	}
}

// watch owns the books and disturbs the provider.
func (s *retryShow) watch(ctx context.Context) error {
	tick := time.NewTicker(rowEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-s.child.done:
			return errors.Join(errors.New("the scheduler exited before the demo finished"), s.child.ended())
		case seen := <-s.sightings:
			s.books.seen(seen, time.Now())
			if d := seen.dead; d != nil {
				s.view.say("%s is a dead letter: %s", d.Payment, d.Reason)
			}
		case <-s.outage:
			s.outage = nil
			s.provider.setDown(false)
			s.view.say("the provider is back; %d payments are waiting for a retry", s.books.waiting())
		case now := <-tick.C:
			charged, again := s.provider.charges()
			s.books.settle(charged, again, now)
			s.disturb()
			s.view.draw("%s  charged %d", s.books.row(), len(charged))
			if s.over(now) {
				s.view.finish()
				return nil
			}
		}
	}
}

// disturb begins the outage when enough is charged.
func (s *retryShow) disturb() {
	if s.hadOutage || s.o.Outage == 0 || len(s.books.charged) < s.o.OutageAfter {
		return
	}
	s.hadOutage = true
	s.provider.setDown(true)
	s.outage = time.After(s.o.Outage)
	s.view.say("the provider is down: every charge fails")
}

// over says that everything is accounted for and nothing more comes, or that nothing
// happens any more.
func (s *retryShow) over(now time.Time) bool {
	quiet := now.Sub(s.books.progress)
	return quiet > stuckAfter || s.books.settled() && quiet > quietFor
}
