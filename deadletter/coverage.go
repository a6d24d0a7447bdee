package deadletter

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
)

// coverageTimeout bounds the broker requests that explain an empty selection.
const coverageTimeout = 10 * time.Second

// Catalog is a Store that lists the topics it has read from.
type Catalog interface {
	ReadTopics(ctx context.Context) ([]string, error)
}

// uncoveredError is an ErrUnknown that says why the store cannot answer for a topic.
type uncoveredError string

func (e uncoveredError) Error() string { return string(e) }

func (uncoveredError) Is(target error) bool { return target == ErrUnknown }

// Change implements Register.
func (d *storeDesk) Change(ctx context.Context, c Change) (Changed, error) {
	if err := d.checkTopics(ctx, &c.Filter, false); err != nil {
		return Changed{}, err
	}
	changed, err := d.store.Change(ctx, c)
	if err == nil && changed == (Changed{}) && c.Action != Ack && c.Action != Reopen {
		err = d.checkTopics(ctx, &c.Filter, true)
	}
	return changed, err
}

// checkTopics fails if a filter names a topic that the store has never read, so that a typo is
// not taken for "nothing to do". If the selection is empty, the store must also be up to date.
// Otherwise known topics need no broker.
func (d *storeDesk) checkTopics(ctx context.Context, f *Filter, empty bool) error {
	catalog, ok := d.store.(Catalog)
	if !ok || d.cluster.Chart == nil || f.Validate() != nil {
		return nil // The store reports an invalid filter.
	}
	read, err := catalog.ReadTopics(ctx)
	if err != nil {
		return err
	}
	names := slices.Clone(f.Topics)
	for _, p := range f.Positions {
		names = append(names, p.Topic)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		known := len(matching(name, read)) > 0
		if known && (!empty || len(f.Positions) > 0) {
			continue
		}
		if err := d.checkTopic(ctx, name, known); err != nil {
			return err
		}
	}
	for _, p := range f.Positions {
		if empty && p.Offset >= 0 {
			if _, err := d.Get(ctx, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTopic compares the store with the topics that a name or pattern matches.
func (d *storeDesk) checkTopic(ctx context.Context, name string, known bool) error {
	ctx, cancel := context.WithTimeout(ctx, coverageTimeout)
	defer cancel()
	all, err := d.cluster.Chart.Topics(ctx)
	if err != nil {
		return fmt.Errorf("the incident store has no match in %s; check the topic: %w", name, brokerError{err})
	}
	topics := matching(name, all)
	exists, pattern := len(topics) > 0, strings.ContainsAny(name, "*?")
	if d.opts.IsDeadLetter != nil && (pattern || !known) {
		topics = slices.DeleteFunc(topics, func(t string) bool { return !d.opts.IsDeadLetter(t) })
	}
	switch {
	case known || len(topics) > 0:
		return d.checkRead(ctx, topics)
	case pattern:
		return uncoveredError(fmt.Sprintf("no dead-letter topic matches %q: check the pattern and dead_letters.topics", name))
	case exists:
		return uncoveredError(fmt.Sprintf("topic %s is not read into the incident store: add it to dead_letters.topics, or replay it with --scan", name))
	}
	return uncoveredError(fmt.Sprintf("topic %s does not exist or is not visible to this principal: check the spelling", name))
}

// checkRead fails if the store is behind the end of a partition.
func (d *storeDesk) checkRead(ctx context.Context, topics []string) error {
	extents, err := d.cluster.Chart.Extents(ctx, topics, time.Time{})
	if err != nil {
		return fmt.Errorf("check for unread dead letters: %w", brokerError{err})
	}
	for _, e := range extents {
		next, err := d.store.Next(ctx, e.Log)
		if err != nil {
			return err
		}
		if from := max(next, e.From); from < e.Below {
			return uncoveredError(fmt.Sprintf("%s/%d has not been read into the incident store from offset %d: "+
				"check that scheduler dlq run is running with this topic in dead_letters.topics, then try again", e.Log.Topic, e.Log.Partition, from))
		}
	}
	return nil
}

// checkPatterns fails if a pattern matches no topic. The scan itself reports a missing name.
func (s *Scanner) checkPatterns(ctx context.Context, patterns []string) error {
	for _, pattern := range patterns {
		topics, err := s.topics(ctx, []string{pattern})
		if err != nil {
			return err
		}
		if len(topics) == 0 {
			return uncoveredError(fmt.Sprintf("no topic matches %q: check the pattern", pattern))
		}
	}
	return nil
}

func matching(pattern string, topics []string) []string {
	return slices.DeleteFunc(slices.Clone(topics), func(t string) bool { return !delay.MatchGlob(pattern, t) })
}
