package store

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

// BenchmarkAsk measures the queries of `scheduler dlq list`, `groups` and `stats` on a store with three weeks
// of incidents: one million, or STORE_MILLIONS million. -benchtime 10x is enough.
func BenchmarkAsk(b *testing.B) {
	millions, err := strconv.Atoi(cmp.Or(os.Getenv("STORE_MILLIONS"), "1"))
	require.NoError(b, err)
	eachBenchmark(b, func(b *testing.B, d testDB) {
		s, began := d.open(b), time.Now()
		e := newEstate(d.Time)
		e.fill(b, s, d, millions*1_000_000)
		b.Logf("%d incidents in %v", e.made, time.Since(began))
		settleDown(b, s)
		askAll(b, s, d)
		b.Run("add", func(b *testing.B) { addMore(b, s, d, e) })
	})
}

// settleDown runs the vacuum that PostgreSQL would run by itself some time after many writes.
func settleDown(b *testing.B, s *Store) {
	if _, is := s.engine.(*postgres); is {
		_, err := s.db.ExecContext(b.Context(), "vacuum analyze")
		require.NoError(b, err)
	}
}

func addMore(b *testing.B, s *Store, d testDB, e *estate) {
	n := 0
	for b.Loop() {
		b.StopTimer()
		d.pass(time.Second)
		pages := e.pages(8000, d.Add(-time.Second), d.Time)
		b.StartTimer()
		_, err := s.Add(b.Context(), pages)
		require.NoError(b, err)
		n += 8000
	}
	b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "incidents/s")
}

type question struct {
	name string
	deadletter.Filter
}

// questions returns the filters to benchmark: each field alone, and common pairs.
func questions(b *testing.B, s *Store, d testDB) []question {
	groups, err := s.Groups(b.Context(), deadletter.Filter{}, nil)
	require.NoError(b, err)
	largest, rare := []deadletter.GroupID{groups[0].ID}, []deadletter.GroupID{groups[len(groups)-1].ID}
	b.Logf("%d groups, the largest has %d", len(groups), groups[0].Count)
	key, none := fmt.Sprintf("order-%08d", theOrder), "order-none"
	order, class := fmt.Sprintf("order %d", theOrder), []string{"Provider1Exception"}
	orders, hour, week := []string{"orders-dlq"}, d.Add(-time.Hour), d.Add(-7*24*time.Hour)
	is := func(s deadletter.State) []deadletter.State { return []deadletter.State{s} }
	return []question{
		{"all", deadletter.Filter{}},
		{"topic", deadletter.Filter{Topics: orders}},
		{"small topic", deadletter.Filter{Topics: []string{"audit-dlq"}}},
		{"topics", deadletter.Filter{Topics: []string{"*-dlq"}}},
		{"since an hour", deadletter.Filter{Since: hour}},
		{"since a week", deadletter.Filter{Since: week}},
		{"until a week ago", deadletter.Filter{Until: week}},
		{"class", deadletter.Filter{Classes: class}},
		{"classes", deadletter.Filter{Classes: []string{"Provider*"}}},
		{"rare class", deadletter.Filter{Classes: []string{rareClass}}},
		{"old class", deadletter.Filter{Classes: []string{oldClass}}},
		{"reason", deadletter.Filter{Reasons: []string{string(delay.ReasonNonRetryable)}}},
		{"largest group", deadletter.Filter{Groups: largest}},
		{"rare group", deadletter.Filter{Groups: rare}},
		{"target group", deadletter.Filter{TargetGroup: "billing"}},
		{"key", deadletter.Filter{Key: &key}},
		{"no key", deadletter.Filter{Key: &none}},
		{"text", deadletter.Filter{Text: "answered 503"}},
		{"rare text", deadletter.Filter{Text: order}},
		{"no text", deadletter.Filter{Text: "no such thing"}},
		{"open", deadletter.Filter{States: is(deadletter.Open)}},
		{"replayed", deadletter.Filter{States: is(deadletter.Replayed)}},
		{"resolved", deadletter.Filter{States: is(deadletter.Resolved)}},
		{"discarded", deadletter.Filter{States: is(deadletter.Discarded)}},
		{"replay", deadletter.Filter{Replay: "r1"}},
		{"died again", deadletter.Filter{DiedAgain: "r1"}},
		{"record", deadletter.Filter{Positions: []delay.Position{{Topic: "orders-dlq", Offset: 1000}}}},
		{"class since an hour", deadletter.Filter{Classes: class, Since: hour}},
		{"class since a week", deadletter.Filter{Classes: class, Since: week}},
		{"class until a week ago", deadletter.Filter{Classes: class, Until: week}},
		{"topic and open", deadletter.Filter{Topics: orders, States: is(deadletter.Open)}},
		{"topic and discarded", deadletter.Filter{Topics: orders, States: is(deadletter.Discarded)}},
		{"topic and class", deadletter.Filter{Topics: orders, Classes: class}},
		{"topic and key", deadletter.Filter{Topics: orders, Key: &key}},
		{"key since a week", deadletter.Filter{Key: &key, Since: week}},
		{"topic and text", deadletter.Filter{Topics: orders, Text: "answered 503"}},
		{"topic and rare text", deadletter.Filter{Topics: orders, Text: order}},
		{"rare text since an hour", deadletter.Filter{Text: order, Since: hour}},
		{"replay and class", deadletter.Filter{Replay: "r1", Classes: class}},
		{"replay and open", deadletter.Filter{Replay: "r1", States: is(deadletter.Open)}},
		{"died again and open", deadletter.Filter{DiedAgain: "r1", States: is(deadletter.Open)}},
	}
}

func askAll(b *testing.B, s *Store, d testDB) {
	for _, q := range questions(b, s, d) {
		for _, ask := range []struct {
			what string
			do   func() error
		}{
			{"list", func() error { _, err := s.List(b.Context(), q.Filter, deadletter.Order{Most: 50}); return err }},
			{"count", func() error { _, err := s.Count(b.Context(), q.Filter); return err }},
			{"groups", func() error { _, err := s.Groups(b.Context(), q.Filter, nil); return err }},
			{"group page", func() error {
				_, err := s.GroupPage(b.Context(), deadletter.GroupQuery{Filter: q.Filter, Limit: 50})
				return err
			}},
			{"stats", func() error { _, err := s.Stats(b.Context(), q.Filter); return err }},
		} {
			b.Run(ask.what+" "+q.name, func(b *testing.B) {
				for b.Loop() {
					require.NoError(b, ask.do())
				}
				b.ReportMetric(float64(b.Elapsed().Microseconds())/1000/float64(b.N), "ms")
			})
		}
	}
}
