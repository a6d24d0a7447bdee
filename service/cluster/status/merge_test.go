package status

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/cluster/setup"
)

const (
	source     = "a-delay"
	partitions = 12
)

var announcement = setup.Announcement(config.Default())

// world is a group and its status topic, in a synctest bubble. The broker's clock is years from the reader's.
type world struct {
	t        testing.TB
	inbox    *inbox
	offset   int64
	skew     time.Duration
	assigned map[string][]int32 // by member id
	stable   bool
}

func newWorld(t testing.TB, assigned map[string][]int32) *world {
	return &world{t: t, inbox: newInbox("g", 0), skew: 20 * 365 * 24 * time.Hour, assigned: assigned, stable: true}
}

func pass(d time.Duration) { <-time.After(d) }

func (w *world) write(value []byte) {
	w.inbox.add(&delay.Record{Offset: w.offset, Timestamp: time.Now().Add(w.skew).UnixMilli(), AppendTime: true, Value: value})
	w.offset++
}

func (w *world) send(r *Report) { w.write(encode(w.t, r)) }

// report returns a member's report, in which partition n has 1<<n pending records.
func (w *world) report(member string, generation int32, owned ...int32) *Report {
	now := time.Now().Add(w.skew)
	r := &Report{Group: "g", Process: "p" + member, Member: member, Generation: generation, At: now, Ready: true, Forecast: figures.NewForecast(now)}
	for _, n := range owned {
		r.Partitions = append(r.Partitions, Partition{Topic: source, Partition: n, Pending: 1 << n})
		r.Forecast.Pending += 1 << n
	}
	r.Forecast.Targets = []figures.Backlog{{Target: "a", Pending: r.Forecast.Pending}}
	return r
}

func (w *world) inputs() inputs {
	d := description{asked: time.Now(), sources: map[string]int{source: partitions}}
	if d.State = "PreparingRebalance"; w.stable {
		d.State = "Stable"
	}
	for id, owned := range w.assigned {
		m := kafkaadmin.GroupMember{ID: id}
		if w.stable {
			m.Subscription = &kafkaadmin.Subscription{Assigned: map[string][]int32{source: owned}, Announced: announcement}
			if id == "old" {
				m.Subscription.Announced = nil
			}
		}
		d.Members = append(d.Members, m)
	}
	return inputs{group: "g", description: d, inbox: w.inbox}
}

func (w *world) view() *View { return merge(w.inputs()) }

func span(from, below int32) (numbers []int32) {
	for n := from; n < below; n++ {
		numbers = append(numbers, n)
	}
	return numbers
}

func twoMembers(t *testing.T, test func(w *world, a, b *Report)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string][]int32{"a": span(0, 6), "b": span(6, 12)})
		test(w, w.report("a", 1, span(0, 6)...), w.report("b", 1, span(6, 12)...))
	})
}

// TestGroupTotalsCountNoPartitionTwiceUnderRandomFaults runs a group through random rebalances, crashes and forged reports.
func TestGroupTotalsCountNoPartitionTwiceUnderRandomFaults(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 0))
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, map[string][]int32{})
		type member struct {
			generation int32
			owned      []int32 // what the member believes; it learns of an assignment late
			crashed    bool
			reported   time.Time
		}
		members, generation := map[string]*member{}, int32(0)
		assign := func() {
			var ids []string
			for id := range w.assigned {
				if w.assigned[id] = nil; members[id].crashed {
					delete(w.assigned, id)
				} else {
					ids = append(ids, id)
				}
			}
			slices.Sort(ids)
			for n := int32(0); n < partitions && len(ids) > 0; n++ {
				id := ids[random.IntN(len(ids))]
				w.assigned[id] = append(w.assigned[id], n)
			}
			w.stable, generation = true, generation+1
		}
		report := func(id string) {
			m := members[id]
			w.send(w.report(id, m.generation, m.owned...))
			m.reported = time.Now()
		}
		for range 400 {
			id := fmt.Sprint("m", len(members)-random.IntN(5))
			m, settled := members[id], false
			switch n := random.IntN(20); {
			case m == nil && n < 5:
				members[id], w.assigned[id], w.stable = &member{}, nil, false
			case n == 5:
				assign()
			case n == 6:
				w.send(w.report(fmt.Sprint("forged", random.IntN(3)), generation+1, span(0, partitions)...))
			case n == 7:
				w.write([]byte("junk"))
			case n == 8:
				assign()
				for id, owned := range w.assigned {
					members[id].generation, members[id].owned = generation, owned
					report(id)
				}
				settled = len(w.assigned) > 0
			case m == nil || m.crashed:
			case n == 9:
				m.crashed = true
			case n < 14 && w.stable:
				m.generation, m.owned = generation, w.assigned[id]
				fallthrough
			default:
				report(id)
			}
			pass(time.Duration(random.IntN(1500)) * time.Millisecond)

			v, covered := w.view(), 0
			for _, p := range v.Partitions {
				require.Zero(t, covered&p.Pending, "partition %d is counted twice", p.Partition)
				covered |= p.Pending
				require.Contains(t, w.assigned, p.Owner)
				require.Less(t, time.Since(members[p.Owner].reported), SilentAfter)
				require.True(t, !w.stable || slices.Contains(w.assigned[p.Owner], p.Partition))
			}
			require.Equal(t, covered, v.Totals.Pending)
			require.Zero(t, v.Forecast.Pending&^covered, "the forecast counts a partition twice")
			require.Equal(t, partitions, len(v.Partitions)+len(v.Uncovered))
			for id := range w.assigned {
				require.Equal(t, time.Since(members[id].reported) < SilentAfter, v.Member(id).State == Reporting)
			}
			require.True(t, !v.Complete() || covered == 1<<partitions-1)
			require.True(t, !settled || v.Complete() && v.Targets[0].Pending == covered)
		}
	})
}

func TestMemberWithoutStatusReportIsMarkedWithTheCause(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		state := func() MemberState {
			w.send(a)
			v := w.view()
			require.Equal(t, v.Member("b").State == Reporting, v.Complete())
			require.Equal(t, v.Complete(), len(v.Select("b").Uncovered) == 0)
			require.True(t, v.Select("a").Complete())
			return v.Member("b").State
		}
		require.Equal(t, Silent, state())
		w.send(b)
		newer := []byte(`{"v":2,"group":"g","process":"pb","member":"b"}`)
		w.write(newer)
		require.Equal(t, Reporting, state(), "a bad record displaces no good one")
		pass(SilentAfter)
		require.Equal(t, Silent, state())
		w.write(newer)
		require.Equal(t, Unreadable, state())
		b.Stopped = true
		w.send(b)
		require.Equal(t, Stopped, state())

		w.assigned = map[string][]int32{"a": span(0, 6), "old": span(6, 12)}
		require.Equal(t, Old, w.view().Member("old").State)
	})
}

func TestForgedStatusReportsAreExcludedAndListedWithReason(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		b.Partitions = append(b.Partitions, Partition{Topic: source, Pending: 1e6})
		double, stranger := w.report("a", 9, 0), w.report("x", 9, 0)
		double.Process, stranger.Process = "forger", b.Process
		for _, r := range []*Report{a, b, double, stranger} {
			w.send(r)
		}
		w.write([]byte("junk"))
		pass(time.Second)
		v := w.view()
		require.True(t, v.Complete())
		require.Equal(t, 1<<partitions-1, v.Totals.Pending)
		require.Len(t, v.Ignored, 4)
		for i, reason := range []string{"another process", "does not list", "not a status report", "not assigned"} {
			require.Contains(t, v.Ignored[i].Reason, reason)
		}

		large := w.report("", 1, 0)
		large.Partitions = slices.Repeat(large.Partitions, 2000)
		for i := range 2 * maxProcesses {
			flood := &Report{Group: "g", Process: "p", Member: fmt.Sprint("x", i)}
			if i%40 == 0 {
				flood.Partitions = large.Partitions
			}
			w.send(flood)
			w.write(fmt.Appendf(nil, `{"v":9,"member":"x%d"}`, i))
		}
		require.LessOrEqual(t, w.inbox.bytes, maxInboxBytes)
		require.LessOrEqual(t, len(w.inbox.latest)+len(w.inbox.rejected), maxProcesses+maxRejections+1)
		pass(time.Second)
		v = w.view()
		require.True(t, v.Complete())
		require.LessOrEqual(t, len(v.Ignored), maxIgnored)
		pass(recentFor)
		require.Empty(t, w.view().Ignored)
	})
}

func TestStatusReportAgeIsMeasuredByBrokerTimestamps(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		w.inbox.end = 2 // Both reports were written before the reader started, nobody knows how long.
		w.send(a)
		w.send(b)
		require.True(t, w.view().Loading)
		w.skew += time.Hour
		w.send(a)
		v := w.view()
		require.False(t, v.Loading)
		require.Equal(t, time.Hour, v.Member("b").Age)

		w.send(b)
		w.skew -= time.Minute // A new leader's clock is behind.
		pass(Interval)
		w.send(a)
		require.True(t, w.view().Complete())
		pass(SilentAfter - Interval)
		require.Equal(t, Silent, w.view().Member("b").State)

		pass(time.Minute) // The reader was cut off, and catches up.
		w.skew -= time.Minute
		w.send(a)
		require.Equal(t, Silent, w.view().Member("a").State)
	})
}

func TestStatusReportAgeIgnoresProducerSetTimestamp(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		w.inbox.end = 2
		send := func(r *Report, skew time.Duration) {
			w.inbox.add(&delay.Record{Offset: w.offset, Value: encode(t, r), Timestamp: time.Now().Add(skew).UnixMilli()})
			w.offset++
		}
		send(b, -time.Hour)
		send(b, time.Hour)
		send(a, -time.Hour)
		require.Equal(t, time.Now().UTC(), w.view().Now)
		require.True(t, w.view().Loading)
		require.Equal(t, Silent, w.view().Member("b").State)
		send(b, time.Hour)
		require.True(t, w.view().Complete())
		pass(SilentAfter)
		require.Len(t, w.view().Uncovered, partitions)
	})
}

func TestMemberShowsOnlyItsOwnStatusIfStatusTopicIsDenied(t *testing.T) {
	twoMembers(t, func(w *world, a, _ *Report) {
		in := w.inputs()
		in.self, in.inbox, in.local = a, nil, "denied"
		v := merge(in)
		require.Equal(t, "denied", v.Local)
		require.False(t, v.Complete())
		require.Equal(t, 1<<6-1, v.Totals.Pending)

		w.assigned = map[string][]int32{"a": span(0, partitions)}
		in = w.inputs()
		in.self, in.inbox, in.local = w.report("a", 1, span(0, partitions)...), nil, "denied"
		require.True(t, merge(in).Complete(), "a lone member needs no topic")
		pass(SilentAfter)
		v = merge(in)
		require.Contains(t, v.Unreachable, "has not answered")
		require.False(t, v.Complete())
		require.Len(t, v.Partitions, partitions)
	})
}

func TestGroupStatusSumsCountsAndRatesOfAllMembers(t *testing.T) {
	twoMembers(t, func(w *world, a, b *Report) {
		a.Forecast.Minute.Counts[1], a.Forecast.Minute.Counts[20], a.Forecast.Hour.Counts[0] = 5, 7, 12
		for i := range 20 {
			a.Total = period(time.Duration(i)*Interval, int64(i)*198, 0)
			b.Total = period(time.Duration(i)*Interval, int64(i)*4, 12)
			w.send(a)
			w.send(b)
			pass(Interval)
		}
		a.At = a.At.Add(10 * time.Second) // The forecast is that old.
		a.Recent, b.Recent = period(time.Minute, 600, 0), period(30*time.Second, 300, 12)
		a.Lanes = []forward.LaneStatus{{Target: "a/3", Error: "no leader"}}
		b.Lanes = []forward.LaneStatus{{Target: "a", Error: "missing"}}
		service := &Report{Group: "g", Process: "d", DLQOnly: true, Host: "dlq", Troubles: []kafkaio.Trouble{{Reason: "store"}}}
		for _, r := range []*Report{a, b, service} {
			w.send(r)
		}
		v := w.view()
		require.InDelta(t, 20, v.Recent.ForwardedPerSecond(), 0.01)
		require.Equal(t, [2]time.Duration{time.Millisecond, 10 * time.Second}, [2]time.Duration{v.Recent.P50.Bound, v.Recent.P99.Bound})
		require.Equal(t, [2]int{7, 7}, [2]int{v.Forecast.Minute.Total(), v.Forecast.Hour.Total()}, "records that have fallen due since are left out")
		require.Equal(t, []string{"a", "b"}, v.Targets[0].FailingOn)
		require.Equal(t, []string{"3"}, v.Targets[0].Partitions)
		require.Equal(t, "missing", v.Targets[0].Failing.Error)
		require.Equal(t, []Trouble{{Member: "dlq", Reason: "store"}}, v.Troubles)
		require.Len(t, v.History, 3)
		require.Equal(t, 1<<partitions-1, v.History[2].Pending)
		require.InDelta(t, 101, v.History[2].ForwardedPerSecond(), 0.01)
		require.Equal(t, 10*time.Second, v.History[2].P99.Bound)

		one := v.Select("a")
		require.Nil(t, one.Targets[0].Failing)
		require.Empty(t, one.Troubles)
		require.Equal(t, [2]int{63, 63}, [2]int{one.Totals.Pending, one.History[2].Pending})
		require.Len(t, v.Partitions, partitions, "the group's view is unchanged")
		require.Nil(t, v.Select("nobody"))

		pass(recentFor)
		require.True(t, w.view().Member("dlq").Down)
	})
}

func TestChartHistorySizeIsBounded(t *testing.T) {
	h, start := newHistory(), time.Now()
	for step := range 400 {
		for process := range 80 {
			h.add(fmt.Sprint(process), start.Add(time.Duration(step)*historyStep), sample{pending: 1})
		}
	}
	require.LessOrEqual(t, h.samples, maxSamples)
	points := h.points("", start.Add(400*historyStep))
	require.Equal(t, 80, points[len(points)-1].Pending)
}
