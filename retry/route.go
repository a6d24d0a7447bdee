package retry

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"delay-scheduler/delay"
)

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
