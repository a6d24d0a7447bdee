package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/devbroker"
	"delay-scheduler/service/dev/load"
)

// Options configure Run.
type Options struct {
	Binary   string        // the path of the scheduler binary
	Records  int           // the number of records to send
	MaxDelay time.Duration // the upper limit of the random delays
	KillAt   time.Duration // when the scheduler is killed, from the start of sending
	// Cancels and Replacements are how many of the records the demo cancels and replaces: half before it kills the
	// scheduler, and half while the scheduler is down.
	Cancels, Replacements int
	// ExactlyOnce runs the scheduler with delivery: exactly-once.
	ExactlyOnce bool
	Out         io.Writer
	Live        bool // Out is a terminal: redraw one line instead of adding lines
}

const (
	downFor   = time.Second // the time between killing the scheduler and restarting it
	drawEvery = 250 * time.Millisecond
	lineEvery = 2 * time.Second  // the interval between status lines when the output is not a terminal
	lostAfter = 20 * time.Second // a record still missing this long after the last due time is lost
	readyWait = 20 * time.Second // how long to wait for the first record, which shows that the scheduler is ready
	quietFor  = time.Second      // how long to keep reading after the last arrival, to notice duplicates
)

// Run runs the delay demo. It sends delayed records, kills and restarts the scheduler, and counts what arrives.
// The result is valid if the error is nil.
func Run(ctx context.Context, o Options) (Result, error) {
	if o.Cancels < 0 || o.Replacements < 0 || o.named() > o.Records {
		return Result{}, fmt.Errorf("cannot cancel %d and replace %d of %d records", o.Cancels, o.Replacements, o.Records)
	}
	topics := []devbroker.Topic{{Name: source, Partitions: 4}, {Name: deadLetters, Partitions: 1}}
	env, err := newEnvironment(o.Binary, o.settings, append(topics, targets...)...)
	if err != nil {
		return Result{}, err
	}
	s := &delayDemo{
		o: o, view: view{out: o.Out, live: o.Live, every: lineEvery}, tally: newTally(), child: env.child,
		requests: make(chan request), arrivals: make(chan arrival), ready: make(chan struct{}), produced: make(chan struct{}),
		killed: make(chan struct{}), endings: make(chan endings),
	}
	res, err := s.run(ctx, env.broker.Addr())
	return res, env.close(ctx, o.Out, err, res.Kept())
}

func (o *Options) settings(string) string {
	const sources = "sources: [{topics: [" + source + "]}]\n"
	if o.ExactlyOnce {
		return sources + "delivery: exactly-once\n"
	}
	return sources
}

// delayDemo is the state of one call of Run. Only the goroutine that runs the watch method may use its fields.
type delayDemo struct {
	o        Options
	view     view
	tally    *tally
	child    *child
	requests chan request
	arrivals chan arrival
	ready    chan struct{} // closed when a first test record has been delivered
	produced chan struct{}
	killed   chan struct{} // closed when the scheduler is dead
	endings  chan endings

	state       string
	down        []span
	last        time.Time // due time of the last record
	lastArrival time.Time
	sendDone    bool
}

func (s *delayDemo) run(ctx context.Context, brokers string) (Result, error) {
	fmt.Fprintf(s.o.Out, "Starting an embedded broker on %s and a scheduler process.\nSending %d records with delays of 0 to %v to %d targets. The scheduler is killed after %v.\n\n",
		brokers, s.o.Records, s.o.MaxDelay, len(targets), s.o.KillAt)
	if err := s.start(); err != nil {
		return Result{}, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(s.produced)
		err := withSender(ctx, brokers, func(w *load.Sender) error { return writeOrders(ctx, w, &s.o, s.ready, s.requests) })
		if err != nil {
			return err
		}
		return s.endNamed(ctx, brokers)
	})
	g.Go(func() error { return read(ctx, brokers, targets, s.arrived) })
	err := s.awaitReady(ctx)
	if err == nil {
		err = s.watch(ctx)
	}
	stop()
	if werr := g.Wait(); !errors.Is(werr, context.Canceled) {
		err = errors.Join(err, werr)
	}
	res := s.tally.result(s.down)
	res.ExactlyOnce = s.o.ExactlyOnce
	return res, err
}

func (s *delayDemo) start() error {
	if err := s.child.start(); err != nil {
		return err
	}
	s.state = fmt.Sprintf("pid %d", s.child.Pid())
	return nil
}

// awaitReady waits until a first test record is delivered, so that the scheduler's start-up time does not count as lateness.
func (s *delayDemo) awaitReady(ctx context.Context) error {
	late := time.NewTimer(readyWait)
	defer late.Stop()
	select {
	case <-s.arrivals:
		close(s.ready)
		return nil
	case <-s.child.Done():
		return errors.Join(errors.New("the scheduler exited before delivering a record"), s.child.exitError())
	case <-late.C:
		return fmt.Errorf("the scheduler has delivered nothing within %v, see %s", readyWait, s.child.LogFile())
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// watch counts sent and delivered records, and kills and restarts the scheduler, until the demo is finished.
func (s *delayDemo) watch(ctx context.Context) error {
	s.view.began = time.Now()
	kill := time.After(s.o.KillAt)
	var restart <-chan time.Time
	tick := time.NewTicker(drawEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case a := <-s.requests:
			s.tally.sent(a.id, a.due)
			if a.due.After(s.last) {
				s.last = a.due
			}
		case e := <-s.endings:
			s.tally.end(e)
			s.view.say("cancelled %d records by name and replaced %d (scheduler %s)", len(e.cancelled), len(e.replaced), s.state)
		case <-s.produced:
			s.produced = nil
			s.sendDone = true
		case a := <-s.arrivals:
			if a.id != probeID {
				s.lastArrival = a.arrived
				s.tally.arrived(a, s.down)
			}
		case <-kill:
			s.down = append(s.down, span{from: time.Now().Add(-drawEvery)})
			s.child.Kill()
			s.view.say("SIGKILL: killed the scheduler with %d records pending", s.pending())
			s.state = "dead"
			close(s.killed)
			restart = time.After(downFor)
		case <-restart:
			if err := s.start(); err != nil {
				return err
			}
			s.view.say("restarted: the scheduler reads the pending records from Kafka")
			restart = nil
		case <-tick.C:
			s.recovered()
			s.draw()
			if s.finished() {
				s.view.finish()
				return nil
			}
		}
	}
}

// arrived passes a record that reached its target to the goroutine that counts records (see watch).
func (s *delayDemo) arrived(ctx context.Context, r *delay.Record, now time.Time) {
	id, err := strconv.Atoi(string(r.Value))
	if err != nil {
		return // not written by the demo
	}
	_ = post(ctx, s.arrivals, arrival{id, time.UnixMilli(r.Timestamp), now}) // Fails only if ctx ends, which also stops the reader.
}

func (s *delayDemo) draw() {
	s.view.draw("sent %3d  pending %3d  forwarded %3d  worst late %4d ms  scheduler %s",
		len(s.tally.due), s.pending(), len(s.tally.first), s.tally.worst.Milliseconds(), s.state)
}

func (s *delayDemo) pending() int { return s.tally.missing() }

// recovered records the end of the scheduler's downtime, once a record has arrived after the restart.
func (s *delayDemo) recovered() {
	if n := len(s.down); n > 0 && s.down[n-1].to.IsZero() && s.lastArrival.After(s.down[n-1].from.Add(drawEvery+downFor)) {
		s.down[n-1].to = time.Now()
	}
}

func (s *delayDemo) finished() bool {
	now := time.Now()
	if !s.sendDone || now.Before(s.last) {
		return false
	}
	return now.After(s.last.Add(lostAfter)) || (s.pending() == 0 && now.After(s.lastArrival.Add(quietFor)))
}
