package retry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/delay"
)

// Defaults of ConsumerOptions.
const (
	defaultQuickAttempts  = 2
	defaultQuickPause     = 300 * time.Millisecond
	defaultHandlerTimeout = 30 * time.Second
	defaultHandlerGrace   = 5 * time.Second
	defaultStopTimeout    = 20 * time.Second
	defaultCommitInterval = time.Second
	defaultMaxWaiting     = 1000
	defaultMaxAbandoned   = 16
)

// DefaultBackoff is the scheduler's default retry policy. A Consumer uses it if KeepOrder is set and Backoff is nil.
var DefaultBackoff = Policy{Initial: time.Second, Multiplier: 2, MaxInterval: 5 * time.Minute, Jitter: 1, MaxAttempts: 5}

// ConsumerOptions configures a Consumer. Group and Topics are required; other zero values select the
// defaults.
type ConsumerOptions struct {
	// Group is the consumer group id. Retries carry it in their target-group header, so that only this group gets them.
	Group string
	// Topics are the business topics to consume. For each, the consumer also reads <topic>-<group>-redelivery.
	Topics []string
	// Layout returns the retry topics, the dead-letter topic and the header dialect of a business topic. Pass the Layout
	// method of the scheduler's config.Config, or your own function. If nil, the topics are <topic>-retry and <topic>-dlq.
	Layout func(topic string) delay.Layout
	// NoRedelivery makes retries and replays return to the business topic, where every group reads them again.
	// Set it only if no other group reads the topic, or if every group deduplicates records.
	NoRedelivery bool
	// BusinessTopicInRecord gives the handler a retry with the business topic in Record.Topic, in place of the
	// redelivery topic. Partition and Offset still refer to the topic that ReadFrom returns.
	BusinessTopicInRecord bool
	// RedeliveryTopicInRecord confirms that the handler expects the redelivery topic in a retry's Record.Topic, and
	// selects its work with BusinessTopic. A consumer of several topics needs this, BusinessTopicInRecord or NoRedelivery.
	RedeliveryTopicInRecord bool
	// Workers is how many records of a partition are handled concurrently. With 0 or 1, all records are handled
	// in order. With more workers, order is kept only among records with the same key.
	Workers int

	// QuickAttempts is how many times a record is tried in this process before it goes to the retry topic; 1 means no
	// in-process retry. A record gets only one attempt while every record is failing, as in an outage. It also gets only one
	// if pauses would block other records for over a fifth of the time, as they can with a single worker or one dominant key.
	QuickAttempts int
	// QuickPause is the time between two in-process attempts at a record (see QuickAttempts).
	QuickPause time.Duration
	// HandlerTimeout is how long a handler call may run before its context ends. HandlerGrace is the extra time that it
	// gets to return. After that the call is abandoned, and its record goes to the retry topic.
	HandlerTimeout time.Duration
	HandlerGrace   time.Duration
	// MaxAbandoned is how many handler calls may keep running after their timeout and grace period. One more
	// fails the consumer with errHandlersHang, because only a restart can stop those goroutines.
	MaxAbandoned int
	// MaxCrashes dead-letters a record that ends the process, as by exhausting its memory. After two crashes at one place,
	// the consumer handles one record at a time. It dead-letters a record that alone was with a handler at MaxCrashes more
	// crashes. Set it on all consumers of a process, to a value from 2 to 15. With 0, crashes are not counted.
	MaxCrashes int

	// Rules classify the errors that the handler has not marked with Permanent, Temporary or
	// Undecodable.
	Rules []Rule
	// Ladder lists the delays of fixed-delay retry topics, which replace the single retry topic. With 30s and
	// 5m, the first failure goes to <topic>.retry.30s, the second to <topic>.retry.5m, and the third to the DLQ.
	Ladder []string
	// ExactlyOnce writes a failed record and commits its offset in one transaction, so that a crash
	// cannot cause a second retry. The handler must still deduplicate its own side effects.
	ExactlyOnce bool

	// KeepOrder makes later records of a key wait until a failed one has succeeded or is dead-lettered. The failed
	// record is retried in this process, at the intervals of Backoff, while other keys continue. Waiting records
	// stay in memory, and the partition pauses when MaxWaiting records wait. The committed offset stays at the
	// oldest waiting record, so the topic must retain that record. Attempts count from zero after a restart.
	KeepOrder bool
	Backoff   *Policy

	// MaxWaiting is how many records of a partition may wait before it stops taking new ones. Records
	// wait for a missing or slow retry topic, or behind a slow or failing record with the same key.
	MaxWaiting int

	// StartAtEnd starts at the end of a partition for which the group has no commit, like
	// auto.offset.reset=latest. The first records of a newly added partition may then be skipped too.
	// A redelivery topic is always read from its start.
	StartAtEnd bool
	// CommitInterval is the time between commits, and so how much work a crash may repeat.
	CommitInterval time.Duration
	// StopTimeout is how long a shutdown waits for running handlers.
	StopTimeout time.Duration

	// Now returns the calendar time, which must keep running. A test sets it to a clock that it can move forward, as
	// schedulertest does. Failure times, deadlines and the waits between attempts in this process follow it, and a
	// step is noticed within a second. Timeouts, commits and group membership keep the machine's clock. If nil, it is time.Now.
	Now func() time.Time
}

// calendarTime returns the calendar time at the moment when the machine's clock shows now.
func (o *ConsumerOptions) calendarTime(now time.Time) time.Time {
	if o.Now == nil {
		return now
	}
	return o.Now()
}

// WithDefaults returns the options with zero values replaced by their defaults.
func (o ConsumerOptions) WithDefaults() ConsumerOptions {
	o.Workers = max(o.Workers, 1)
	for _, n := range []struct {
		at  *int
		def int
	}{{&o.QuickAttempts, defaultQuickAttempts}, {&o.MaxAbandoned, defaultMaxAbandoned}, {&o.MaxWaiting, defaultMaxWaiting}} {
		*n.at = cmp.Or(*n.at, n.def)
	}
	for _, d := range []struct {
		at  *time.Duration
		def time.Duration
	}{
		{&o.QuickPause, defaultQuickPause},
		{&o.HandlerTimeout, defaultHandlerTimeout},
		{&o.HandlerGrace, defaultHandlerGrace},
		{&o.StopTimeout, defaultStopTimeout},
		{&o.CommitInterval, defaultCommitInterval},
	} {
		*d.at = cmp.Or(*d.at, d.def)
	}
	if o.Backoff == nil {
		backoff := DefaultBackoff
		o.Backoff = &backoff
	}
	return o
}

// Validate returns all errors in the options, joined.
func (o ConsumerOptions) Validate() error {
	errs := []error{o.validateNames(), o.validateRecordTopic(), o.validateLayout(), o.validateNumbers()}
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
	// One crash proves nothing: the process may have been killed for another reason.
	if inRange := 2 <= o.MaxCrashes && o.MaxCrashes <= highestMaxCrashes; o.MaxCrashes != 0 && !inRange {
		errs = append(errs, fmt.Errorf("MaxCrashes is %d: set 2 to %d, or 0 to count no crashes", o.MaxCrashes, highestMaxCrashes))
	}
	durations := []time.Duration{o.QuickPause, o.HandlerTimeout, o.HandlerGrace, o.CommitInterval, o.StopTimeout}
	if d := slices.Min(durations); d < 0 {
		errs = append(errs, fmt.Errorf("a duration of the consumer is negative: %v", d))
	}
	return errors.Join(errs...)
}

// route lists the topics that a consumer reads and writes for one business topic.
type route struct {
	business string
	reads    []string
	retries  []string
	ladder   bool // a record's n-th failure goes to the n-th retry topic
	dlq      string
	group    string // the target-group header of retries; if empty, retries return to the business topic
	dialect  delay.Dialect
}

func (o *ConsumerOptions) route(topic string) route {
	l := delay.DefaultLayout(topic)
	if o.Layout != nil {
		l = o.Layout(topic)
	} else {
		for _, rung := range o.Ladder {
			l.Ladder = append(l.Ladder, delay.LadderTopic(topic, rung))
		}
	}
	r := route{
		business: topic, reads: []string{topic}, retries: l.Ladder, ladder: len(l.Ladder) > 0,
		dlq: cmp.Or(l.DeadLetter, delay.DeadLetterTopic(topic)), dialect: l.Dialect,
	}
	if !r.ladder {
		r.retries = l.Retry[:min(len(l.Retry), 1)]
	}
	if !o.NoRedelivery {
		r.reads = append(r.reads, delay.RedeliveryTopic(topic, o.Group))
		r.group = o.Group
	}
	return r
}

func (r *route) writes() []string { return append(slices.Clip(r.retries), r.dlq) }

func routes(o *ConsumerOptions) map[string]route {
	all := map[string]route{}
	for _, topic := range o.Topics {
		r := o.route(topic)
		for _, name := range r.reads {
			all[name] = r
		}
	}
	return all
}

// Reads lists the topics that a consumer with these options reads.
func (o ConsumerOptions) Reads() []string {
	var topics []string
	for _, topic := range o.Topics {
		topics = append(topics, o.route(topic).reads...)
	}
	return topics
}

// Writes lists the retry and dead-letter topics that a consumer with these options may write to.
func (o ConsumerOptions) Writes() []string {
	var topics []string
	for _, topic := range o.Topics {
		r := o.route(topic)
		topics = append(topics, r.writes()...)
	}
	return topics
}

func (o ConsumerOptions) validateLayout() error {
	if o.Layout == nil {
		return nil
	}
	var errs []error
	if len(o.Ladder) > 0 {
		errs = append(errs, errors.New("both Layout and Ladder are set: list the ladder's topics in the layout"))
	}
	reads := o.Reads()
	for _, topic := range o.Topics {
		r := o.route(topic)
		if len(r.retries) == 0 && !o.KeepOrder {
			errs = append(errs, fmt.Errorf("the layout of %q has no retry topic: set Retry or Ladder in it, or give a source business_topic: %s", topic, topic))
		}
		for _, name := range r.writes() {
			switch {
			case !delay.ValidTopic(name):
				errs = append(errs, fmt.Errorf("the layout of %q has %q, which is not a valid topic name", topic, name))
			case slices.Contains(reads, name):
				errs = append(errs, fmt.Errorf("the layout of %q sends failures to %q, which this consumer reads: remove it from Topics", topic, name))
			}
		}
	}
	return errors.Join(errs...)
}

// handlerTopics is a value in the context of each handler call.
type handlerTopics struct{ business, read string }

type handlerTopicsKey struct{}

// BusinessTopic returns the entry of ConsumerOptions.Topics that a handler's record belongs to, also if the record
// is a retry from a redelivery topic. If ctx is not a handler's, as in a unit test, it returns rec.Topic.
func BusinessTopic(ctx context.Context, rec *delay.Record) string {
	if topics, ok := ctx.Value(handlerTopicsKey{}).(handlerTopics); ok {
		return topics.business
	}
	return rec.Topic
}

// ReadFrom returns the topic that the Partition and Offset of a handler's record refer to. It differs from
// rec.Topic only under ConsumerOptions.BusinessTopicInRecord.
func ReadFrom(ctx context.Context, rec *delay.Record) string {
	if topics, ok := ctx.Value(handlerTopicsKey{}).(handlerTopics); ok {
		return topics.read
	}
	return rec.Topic
}

// withBusinessTopic changes only the handler's copy, so commits and failure headers keep the real position.
func withBusinessTopic(h Handler) Handler {
	return func(ctx context.Context, rec *delay.Record) error {
		rec.Topic = BusinessTopic(ctx, rec)
		return h(ctx, rec)
	}
}

// validateRecordTopic refuses options under which a handler that selects its work by rec.Topic would not recognise a retry.
func (o ConsumerOptions) validateRecordTopic() error {
	chosen := o.BusinessTopicInRecord || o.RedeliveryTopicInRecord
	switch {
	case o.BusinessTopicInRecord && o.RedeliveryTopicInRecord:
		return errors.New("both BusinessTopicInRecord and RedeliveryTopicInRecord are set: choose one")
	case len(o.Topics) > 1 && !o.NoRedelivery && !chosen:
		return fmt.Errorf("a retry has its redelivery topic in Record.Topic, so a handler that tells %q apart by that field would miss it: "+
			"set BusinessTopicInRecord, or call retry.BusinessTopic and set RedeliveryTopicInRecord", o.Topics)
	}
	return nil
}
