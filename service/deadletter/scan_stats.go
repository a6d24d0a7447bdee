package deadletter

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"delay-scheduler/delay"
)

// Count implements Querier.
func (s *Scanner) Count(ctx context.Context, f Filter) (int64, error) {
	var all atomic.Int64
	err := s.scan(ctx, f, func(m *matcher) visitor {
		return func(records []delay.Record) error {
			var n int64
			for at := range records {
				if m.prefilter(&records[at]) && (!m.needsIncident || m.read() != nil) {
					n++
				}
			}
			all.Add(n)
			return nil
		}
	})
	return all.Load(), err
}

// Stats implements Querier. Stats.Temporary is estimated from a sample of each error class.
func (s *Scanner) Stats(ctx context.Context, f Filter) (Stats, error) {
	c := scanStats{
		topics: nameCounts{}, reasons: nameCounts{}, classes: nameCounts{}, attempts: nameCounts{}, hours: nameCounts{},
		sampled: nameCounts{}, temporary: nameCounts{},
	}
	err := s.scan(ctx, f, func(m *matcher) visitor {
		counts := map[statsKey]int64{}
		sampled := nameCounts{}
		return func(records []delay.Record) error {
			for at := range records {
				if !m.prefilter(&records[at]) || m.needsIncident && m.read() == nil {
					continue
				}
				class := m.Class()
				counts[statsKey{m.Reason(), class, m.Attempts(), m.DeadLetteredAt() / time.Hour.Milliseconds()}]++
				if sampled[class] < samplesPerClass {
					sampled.add(class, 1)
					c.sample(class, m.Message())
				}
			}
			c.add(m.log.Topic, counts)
			clear(counts)
			return nil
		}
	})
	if err != nil {
		return Stats{}, err
	}
	return c.stats(), nil
}

// statsKey is one combination of the values by which Stats counts a topic's dead letters.
type statsKey struct {
	reason   delay.Reason
	class    string
	attempts int32
	hour     int64 // hours since the Unix epoch
}

type scanStats struct {
	mu                                        sync.Mutex // guards the fields below
	total                                     int64
	topics, reasons, classes, attempts, hours nameCounts
	sampled, temporary                        nameCounts // by error class: how many messages were checked, and how many were temporary
}

// samplesPerClass is how many error messages a scan checks for signs of a temporary failure (see Temporary), for each error class
// in each partition.
const samplesPerClass = 100

func (c *scanStats) sample(class, message string) {
	temporary := Temporary(class, message)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sampled.add(class, 1)
	if temporary {
		c.temporary.add(class, 1)
	}
}

func (c *scanStats) add(topic string, counts map[statsKey]int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for k, n := range counts {
		c.total += n
		c.topics.add(topic, n)
		c.reasons.add(string(k.reason), n)
		c.classes.add(k.class, n)
		c.attempts.add(strconv.Itoa(int(k.attempts)), n)
		c.hours.add(time.Unix(k.hour*3600, 0).UTC().Format(time.RFC3339), n)
	}
}

func (c *scanStats) stats() Stats {
	s := Stats{
		Total: c.total, Open: c.total,
		Topics: talliesOf(c.topics), Reasons: talliesOf(c.reasons), Classes: talliesOf(c.classes),
		Attempts: talliesOf(c.attempts), Hours: talliesOf(c.hours),
	}
	slices.SortFunc(s.Hours, func(a, b Tally) int { return cmp.Compare(a.Name, b.Name) })
	for class, n := range c.temporary {
		s.Temporary += float64(c.classes[class]) / float64(c.total) * float64(n) / float64(c.sampled[class])
	}
	s.Judge()
	return s
}

// maxNames limits the distinct error classes, reasons and the like that a scan counts. Those names come from
// records, so without a limit they could exhaust memory.
const maxNames = 10_000

// nameCounts counts dead letters by a name, such as the error class. Names beyond maxNames share one entry.
type nameCounts map[string]int64

var otherNames = fmt.Sprintf("(others, beyond %d)", maxNames)

func (t nameCounts) add(name string, n int64) {
	if _, known := t[name]; !known && len(t) >= maxNames {
		name = otherNames
	}
	t[name] += n
}
