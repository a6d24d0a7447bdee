package store

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// estate generates several weeks of realistic dead letters. Most come from outages, which last minutes and
// have one cause. The others trickle in all the time, with a few thousand causes.
type estate struct {
	*rand.Rand
	causes *rand.Zipf
	next   map[deadletter.Log]int64
	from   time.Time
	made   int
}

const (
	estateWeeks    = 3
	estateClasses  = 36
	estateMessages = 300 // in each topic
	rareClass      = "com.example.RareException"
	oldClass       = "com.example.OldException" // its last dead letter is weeks old
	// theOrder is the order number in the message and the key of exactly one incident.
	theOrder = 12_345_678
)

var estateTopics = []string{
	"orders-dlq", "payments-dlq", "invoices-dlq", "shipments-dlq", "users-dlq", "mails-dlq", "prices-dlq", "audit-dlq",
}

func newEstate(from time.Time) *estate {
	r := rand.New(rand.NewPCG(1, 2))
	return &estate{
		Rand: r, from: from, next: map[deadletter.Log]int64{},
		causes: rand.NewZipf(r, 1.2, 1, estateMessages-1),
	}
}

// pages generates n incidents between since and now.
func (e *estate) pages(n int, since, now time.Time) (pages []deadletter.Page) {
	byLog := map[deadletter.Log][]deadletter.Incident{}
	topic, cause := e.IntN(3), e.causes.Uint64()
	for range n {
		part, its, of := e.Float64(), topic, cause
		if e.IntN(4) == 0 { // no outage
			its, of = int(e.ExpFloat64()*2)%len(estateTopics), e.causes.Uint64()
		} else {
			part = 0.5 + part/12
		}
		log := logOf(estateTopics[its], e.Int32N(2))
		byLog[log] = append(byLog[log], e.incident(log, of, since.Add(time.Duration(part*float64(now.Sub(since))))))
	}
	for log, incidents := range byLog {
		slices.SortStableFunc(incidents, func(a, b deadletter.Incident) int { return a.Died.Compare(b.Died) })
		p := deadletter.Page{Log: log, From: -1, Incidents: incidents}
		if next, known := e.next[log]; known {
			p.From = next
		}
		for i := range incidents {
			incidents[i].Position.Offset = max(p.From, 0) + int64(i)
		}
		p.Next = max(p.From, 0) + int64(len(incidents))
		e.next[log] = p.Next
		pages = append(pages, p)
	}
	return pages
}

func (e *estate) incident(log deadletter.Log, cause uint64, died time.Time) deadletter.Incident {
	e.made++
	order := e.IntN(10_000_000)
	if e.made == 300_000 {
		order = theOrder
	}
	i := deadletter.Incident{
		Cluster: log.Cluster, TopicID: log.TopicID, Position: delay.Position{Topic: log.Topic, Partition: log.Partition},
		State: deadletter.Open, Died: died.Truncate(time.Millisecond), Key: fmt.Appendf(nil, "order-%08d", order), Size: 900,
		Reason: delay.ReasonMaxRetryExceeded, Attempts: 5,
		Class:        fmt.Sprintf("com.example.Provider%dException", cause%(estateClasses-2)),
		Message:      fmt.Sprintf("%s: order %08d refused after %d ms: the provider answered 503", named(cause), order, e.IntN(9000)),
		Born:         delay.Position{Topic: "orders", Partition: log.Partition, Offset: int64(e.made) * 7},
		Previous:     delay.Position{Topic: "orders-retry", Partition: log.Partition, Offset: int64(e.made) * 3},
		FirstFailure: died.Add(-time.Hour),
	}
	switch kind := e.IntN(20_000); {
	case kind == 0:
		i.Class = rareClass
	case kind < 100 && died.Before(e.from.Add(24*time.Hour)):
		i.Class = oldClass
	case kind < 1000:
		i.TargetGroup = "billing"
	case kind < 2000:
		i.Attempts = e.Int32N(5)
	case kind < 3000:
		i.Reason = delay.ReasonNonRetryable
	}
	i.Group, _ = deadletter.GroupOf(&i)
	return i
}

// named spells a number in letters, because digits would be removed from a message's pattern.
func named(n uint64) string {
	return "step " + strings.Map(func(c rune) rune { return c - '0' + 'k' }, fmt.Sprint(n))
}

// fill stores n incidents and treats them as operators do: it resolves some, discards some and replays some,
// of which a part fails again.
func (e *estate) fill(b *testing.B, s *Store, d testDB, n int) {
	const size = 8000
	step := estateWeeks * 7 * 24 * time.Hour / time.Duration(n/size)
	for range n / size {
		before := d.Time
		d.pass(step)
		_, err := s.Add(b.Context(), e.pages(size, before, d.Time))
		require.NoError(b, err)
	}
	week := d.Add(-7 * 24 * time.Hour)
	for action, f := range map[deadletter.Action]deadletter.Filter{
		deadletter.Resolve: {Classes: []string{"Provider1Exception"}, Until: week},
		deadletter.Discard: {Classes: []string{"Provider33Exception"}, Until: week},
	} {
		_, err := s.Change(b.Context(), deadletter.Change{Action: action, Filter: f})
		require.NoError(b, err)
	}
	log := logOf("payments-dlq", 0)
	day := d.Add(-24 * time.Hour)
	_, err := s.Begin(b.Context(), "r1", deadletter.Request{Filter: deadletter.Filter{Topics: []string{log.Topic}, Since: day}}, 3)
	require.NoError(b, err)
	items, err := s.Items(b.Context(), "r1", log, 0, 2000)
	require.NoError(b, err)
	for partition := range int32(2) {
		log := logOf(log.Topic, partition)
		require.NoError(b, s.Sent(b.Context(), "r1", log, e.next[log]))
	}
	_, err = s.End(b.Context(), "r1", 0, deadletter.ReplayDone, "")
	require.NoError(b, err)
	d.pass(time.Minute)
	pages := e.pages(size, d.Add(-time.Minute), d.Time)
	for i := range min(len(items), len(pages[0].Incidents)) {
		again := &pages[0].Incidents[i]
		again.ReplayedFrom, again.ReplayedAt, again.Replays = items[i].Position, d.Time, 1
	}
	_, err = s.Add(b.Context(), pages)
	require.NoError(b, err)
}
