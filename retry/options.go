package retry

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// Defaults of ConsumerOptions.
const (
	DefaultQuickAttempts  = 2
	DefaultQuickPause     = 300 * time.Millisecond
	DefaultHandlerTimeout = 30 * time.Second
	DefaultHandlerGrace   = 5 * time.Second
	DefaultStopTimeout    = 20 * time.Second
	DefaultCommitInterval = time.Second
	DefaultMaxWaiting     = 1000
	DefaultMaxAbandoned   = 16
)

// DefaultBackoff is how KeepOrder tries again if nothing is said: as the scheduler does.
var DefaultBackoff = Policy{Initial: time.Second, Multiplier: 2, MaxInterval: 5 * time.Minute, Jitter: 1, MaxAttempts: 5}

// ConsumerOptions say how records are handled. Group and Topics are needed; zero values
// of the others mean the defaults.
type ConsumerOptions struct {
	// Group is the consumer group; its retries are addressed to it.
	Group string
	// Topics are the business topics. <topic>-<group>-redelivery is read beside each.
	Topics []string
	// Layout returns the retry topics, the dead-letter topic and the header dialect of a business
	// topic. Pass the Layout method of the scheduler's config.Config, or a function of your own.
	// Nil: <topic>-retry and <topic>-dlq.
	Layout func(topic string) delay.Layout
	// NoRedelivery makes retries and replays return to the business topic, where every group
	// reads them again. Set it only if no other group reads the topic, or if all deduplicate.
	NoRedelivery bool
	// Workers are how many records of a partition are handled at a time. 0 or 1: one
	// after the other. More: records of one key one after the other, the others at the
	// same time.
	Workers int

	// QuickAttempts is how often a record is tried here before it goes to the retry
	// topic. 1: it goes there at its first failure. While nothing succeeds, records get
	// only one: then the trouble is no hiccup. So they do when others would wait for more
	// than a fifth of the time: those of the partition with one worker, and with more of
	// them those behind a crowd of one key.
	QuickAttempts int
	// QuickPause is the time between two of them.
	QuickPause time.Duration
	// HandlerTimeout is when the handler's context ends. A handler that has not returned
	// HandlerGrace later is left behind, and its record goes to the retry topic.
	HandlerTimeout time.Duration
	HandlerGrace   time.Duration
	// MaxAbandoned is how many handlers may be left behind. One more, and the consumer
	// ends with ErrHandlersHang: only another process gets rid of them.
	MaxAbandoned int

	// Rules say what errors mean of which the handler does not say it.
	Rules []Rule
	// Ladder makes the n-th failure go to the n-th ladder topic instead of the one retry
	// topic: with 30s, 5m those are <topic>.retry.30s and <topic>.retry.5m. After the
	// last the record is a dead letter.
	Ladder []string
	// ExactlyOnce writes a failed record and the offset that it completes in one
	// transaction, so that a crash between the two leaves no second retry. What the
	// handler did is still for its own key to recognise.
	ExactlyOnce bool

	// KeepOrder makes later records of a key wait until a failed one has succeeded or is
	// a dead letter: it is not sent to the retry topic but tried again here, after the
	// intervals of Backoff, while other keys go on. The price: it takes memory, the
	// partition waits when MaxWaiting records do, lag shows the oldest of them, the topic
	// has to keep it for as long, and after a restart the attempts count from the start.
	KeepOrder bool
	Backoff   *Policy

	// MaxWaiting is how many records of a partition may wait for a retry topic that is
	// missing or slow, or behind others of their key that are tried again or take long.
	// Until then they hold up nobody.
	MaxWaiting int

	// StartAtEnd skips what a partition holds when the group has no commit for it, also one
	// that was added to the topic and got records before the group knew of it. Otherwise
	// it is read from the start.
	StartAtEnd bool
	// CommitInterval is how much work a crash may repeat.
	CommitInterval time.Duration
	// StopTimeout is how long a stop waits for handlers that are running.
	StopTimeout time.Duration
}

// WithDefaults fills in what was left out.
func (o ConsumerOptions) WithDefaults() ConsumerOptions {
	o.Workers = max(o.Workers, 1)
	for _, n := range []struct {
		at  *int
		def int
	}{{&o.QuickAttempts, DefaultQuickAttempts}, {&o.MaxAbandoned, DefaultMaxAbandoned}, {&o.MaxWaiting, DefaultMaxWaiting}} {
		if *n.at == 0 {
			*n.at = n.def
		}
	}
	for _, d := range []struct {
		at  *time.Duration
		def time.Duration
	}{
		{&o.QuickPause, DefaultQuickPause},
		{&o.HandlerTimeout, DefaultHandlerTimeout},
		{&o.HandlerGrace, DefaultHandlerGrace},
		{&o.StopTimeout, DefaultStopTimeout},
		{&o.CommitInterval, DefaultCommitInterval},
	} {
		if *d.at == 0 {
			*d.at = d.def
		}
	}
	if o.Backoff == nil {
		backoff := DefaultBackoff
		o.Backoff = &backoff
	}
	return o
}

// Validate names everything that is wrong with the options.
func (o ConsumerOptions) Validate() error {
	errs := []error{o.validateNames(), o.validateLayout(), o.validateNumbers()}
	if o.Backoff != nil {
		if _, err := New(*o.Backoff); err != nil {
			errs = append(errs, err)
		}
	}
	if o.KeepOrder && len(o.Ladder) > 0 {
		errs = append(errs, errors.New("both KeepOrder, which tries again in place, and Ladder are set: choose one"))
	}
	for i, r := range o.Rules {
		if r.Match == nil || r.Kind < KindTemporary || r.Kind > KindUndecodable {
			errs = append(errs, fmt.Errorf("rule %d has no Match or no Kind", i))
		}
	}
	return errors.Join(errs...)
}

func (o ConsumerOptions) validateNames() error {
	var errs []error
	if len(o.Topics) == 0 {
		errs = append(errs, errors.New("no topic is named: set Topics"))
	}
	seen := map[string]bool{}
	for _, topic := range o.Topics {
		switch {
		case seen[topic]:
			errs = append(errs, fmt.Errorf("topic %q is named twice", topic))
		case !delay.ValidTopic(topic):
			errs = append(errs, fmt.Errorf("%q is not a valid topic name", topic))
		case !o.NoRedelivery && !delay.ValidTopic(delay.RedeliveryTopic(topic, o.Group)):
			errs = append(errs, fmt.Errorf("invalid redelivery topic name %q for group %q: use only letters, digits, dot, dash and underscore in Group", delay.RedeliveryTopic(topic, o.Group), o.Group))
		}
		seen[topic] = true
	}
	if o.Group == "" {
		errs = append(errs, errors.New("no consumer group is named: set Group"))
	}
	for _, rung := range o.Ladder {
		if !delay.ValidRung(rung) {
			errs = append(errs, fmt.Errorf("rung %q of Ladder is not a duration such as 30s", rung))
		}
	}
	return errors.Join(errs...)
}

func (o ConsumerOptions) validateNumbers() error {
	var errs []error
	if n := min(o.Workers, o.QuickAttempts, o.MaxAbandoned, o.MaxWaiting); n < 0 {
		errs = append(errs, fmt.Errorf("one of Workers, QuickAttempts, MaxAbandoned and MaxWaiting is negative: %d", n))
	}
	durations := []time.Duration{o.QuickPause, o.HandlerTimeout, o.HandlerGrace, o.CommitInterval, o.StopTimeout}
	if d := slices.Min(durations); d < 0 {
		errs = append(errs, fmt.Errorf("a duration of the consumer is negative: %v", d))
	}
	return errors.Join(errs...)
}
