package scheduler

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// searching gives the scheduler a search that the test must end itself. It returns the count of requests for it.
func (w *harness) searching() *atomic.Int64 {
	requests := new(atomic.Int64)
	w.searchSoon = func() { requests.Add(1) }
	return requests
}

func (w *harness) survey() (only NameSurvey) {
	for s := range w.s.SurveyNames {
		only = s
	}
	return only
}

func (w *harness) repair(name string, at int64) error {
	return w.s.CancelHolders(w.t.Context(), "a-delay", 0, map[int64]KeyedName{at: {Key: w.topic.key(at), Name: []byte(name)}}, []byte("{}"))
}

func TestOverdueNamedRecordsWaitForTheSearchAfterAnOutage(t *testing.T) {
	for _, exactlyOnce := range []bool{false, true} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.exactlyOnce = exactlyOnce
			requests := w.searching()
			paid := w.topic.addNamed("paid", "a", time.Second)
			unpaid := w.topic.addNamed("unpaid", "a", 2*time.Second)
			w.after(time.Minute)
			w.start()
			w.after(10 * time.Second)
			require.Empty(t, w.offsets())
			require.EqualValues(t, 2, requests.Load(), "after the rebuild, and when the wait began")
			survey := w.survey()
			require.True(t, survey.Waiting)

			require.NoError(t, w.repair("paid", paid))
			survey.Searched(survey.Search)
			w.after(time.Second)
			require.Equal(t, []int64{unpaid}, w.offsets())
			require.False(t, w.survey().Waiting)
		})
	}
}

func TestWaitForTheSearchEndsAfter30Seconds(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.topic.addNamed("first", "a", time.Second)
		w.after(time.Minute)
		w.topic.addNamed("second", "a", 20*time.Second)
		w.start()
		w.after(maxSearchWait - time.Millisecond)
		require.Empty(t, w.offsets())
		w.after(time.Second)
		require.Len(t, w.offsets(), 2, "the second record is late by now, but does not wait again")
	})
}

func TestWaitForTheSearchEndsBeforeAnExpiry(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.in2003()
		expired := w.topic.addExpiring(time.Second, 5*time.Second, header("delay-name", "long expired"))
		first := w.topic.addNamed("no expiry", "a", 2*time.Second)
		second := w.topic.addExpiring(3*time.Second, 68*time.Second, header("delay-name", "soon"))
		w.after(time.Minute)
		w.start()
		w.after(3 * time.Second)
		require.Empty(t, w.sentTo("a"))
		w.after(2 * time.Second)
		require.Equal(t, []int64{first, second}, w.sentTo("a"))
		require.Equal(t, []int64{expired}, w.sentTo("dlq"))
	})
}

func TestUnnamedRecordsPassThoseThatWaitForTheSearch(t *testing.T) {
	for _, tc := range []struct {
		exactlyOnce bool
		limit       int64
	}{{false, 64 << 20}, {true, 64 << 20}, {false, 512 << 10}, {true, 512 << 10}} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.exactlyOnce, w.limit = tc.exactlyOnce, tc.limit
			w.searching()
			var named, unnamed []int64
			for i := range 3000 {
				wait := time.Second + time.Duration(i)*time.Millisecond
				named = append(named, w.topic.addNamed(strconv.Itoa(i), "a", wait))
				unnamed = append(unnamed, w.topic.add("a", wait))
			}
			w.after(time.Minute)
			w.start()
			w.after(5 * time.Second)
			require.Equal(t, unnamed, w.offsets())

			w.crash() // The commit must not count the waiting records as sent, and the next owner must wait too.
			w.start()
			w.after(5 * time.Second)
			require.Equal(t, unnamed, w.offsets())
			named = append(named, w.topic.addNamed("new", "a", 0))
			w.after(time.Second)
			w.search()
			w.after(5 * time.Second)
			require.Equal(t, append(unnamed, named...), w.offsets())
			require.Zero(t, w.s.parts.Budget.Used())
		})
	}
}

func TestShortWaitForTheSearchKeepsDueOrder(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		want := []int64{w.topic.addNamed("remind", "a", time.Second), w.topic.add("a", 2*time.Second)}
		w.after(time.Minute)
		w.start()
		w.after(setAsideAfter / 2)
		w.search()
		w.after(time.Second)
		require.Equal(t, want, w.offsets())
	})
}

// readOn plays a search that reads a backlog for some time.
func (w *harness) readOn(d time.Duration) {
	for range d / (setAsideAfter / 2) {
		w.s.SearchReadsOn()
		w.after(setAsideAfter / 2)
	}
}

func TestSearchThatReadsOnKeepsDueOrder(t *testing.T) {
	for name, end := range map[string]func(w *harness){
		"until it ends":       func(w *harness) { w.search() },
		"until time runs out": func(w *harness) { w.readOn(maxSearchWait) },
	} {
		withHarness(t, func(t *testing.T, w *harness) {
			w.searching()
			want := []int64{w.topic.addNamed("remind", "a", time.Second), w.topic.add("a", 2*time.Second)}
			w.after(time.Minute)
			w.start()
			w.readOn(10 * time.Second)
			end(w)
			w.after(time.Second)
			require.Equal(t, want, w.offsets(), name)
		})
	}
}

func TestUnnamedRecordsPassOnceTheSearchStopsReadingOn(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.topic.addNamed("remind", "a", time.Second)
		unnamed := w.topic.add("a", 2*time.Second)
		w.after(time.Minute)
		w.start()
		w.readOn(5 * time.Second)
		require.Empty(t, w.offsets())
		w.after(setAsideAfter)
		require.Equal(t, []int64{unnamed}, w.offsets())
	})
}

func TestUnnamedRecordDoesNotExpireWhileTheSearchReadsOn(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.in2003()
		w.topic.addNamed("no expiry", "a", time.Second)
		unnamed := w.topic.addExpiring(2*time.Second, time.Minute+8*time.Second)
		w.after(time.Minute)
		w.start()
		w.readOn(10 * time.Second)
		require.Equal(t, []int64{unnamed}, w.sentTo("a"))
	})
}

func TestOnlyALongStopMakesBarelyOverdueRecordWait(t *testing.T) {
	for stop, waits := range map[time.Duration]bool{4 * time.Second: false, 6 * time.Second: true} {
		withHarness(t, func(t *testing.T, w *harness) {
			requests := w.searching()
			w.start()
			w.topic.addNamed("n", "a", time.Minute+stop-time.Second)
			w.after(time.Minute - 5*time.Second)
			w.search()
			w.after(5 * time.Second)
			w.crash()
			w.after(stop)
			w.start()
			w.after(100 * time.Millisecond)
			require.Equal(t, waits, len(w.offsets()) == 0, "stopped for %v", stop)
			require.Positive(t, requests.Load())
		})
	}
}

func TestRunningSchedulerDoesNotWaitForTheSearch(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		requests := w.searching()
		w.in2003()
		w.start()
		onTime := w.topic.addNamed("on time", "a", time.Minute)
		w.after(2 * time.Minute)
		past := strconv.FormatInt(time.Now().Add(-time.Hour).UnixMilli(), 10)
		w.topic.put(header("target-topic", "a"), header("deliver-at", past), header("delay-name", "past"))
		w.after(100 * time.Millisecond)
		require.Len(t, w.sentTo("a"), 2)
		require.Zero(t, w.lateness()[onTime])
		require.Zero(t, requests.Load())
	})
}

func TestNamedRecordsWaitForTheSearchAfterASuspension(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		w.start()
		at := w.topic.addNamed("n", "a", 20*time.Second)
		w.after(time.Second)
		before := w.survey()
		w.clock.suspend(time.Minute)
		w.after(3 * time.Second)
		before.Searched(before.Search)
		w.after(3 * time.Second)
		require.Empty(t, w.offsets(), "a search that began before the suspension does not count")
		w.search()
		w.after(time.Second)
		require.Equal(t, []int64{at}, w.offsets())
	})
}

func TestRecordIsNotSentBeforeItsRepairIsRead(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.searching()
		unpaid := w.topic.addNamed("unpaid", "a", time.Second)
		paid := w.topic.addNamed("paid", "a", 2*time.Second)
		w.after(time.Minute)
		w.start()
		w.after(100 * time.Millisecond) // Both have passed the read barrier.

		w.topic.change(func() { w.topic.openAt = w.topic.end })
		w.topic.skip(1)
		w.topic.appendWith(appendOutcome{lands: time.Second})
		written := make(chan error)
		go func() { written <- w.repair("paid", paid) }()
		synctest.Wait()
		w.search()
		require.NoError(t, <-written)
		w.after(time.Minute)
		require.Equal(t, []int64{unpaid}, w.offsets(), "an open transaction hides the control record")

		w.topic.change(func() { w.topic.openAt = 0 })
		w.after(time.Minute)
		require.Equal(t, []int64{unpaid}, w.offsets())
		require.Zero(t, w.status().Pending)
	})
}

func TestRecordIsSentIfItsRepairCannotBeWritten(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		at := w.topic.addNamed("n", "a", time.Second)
		w.after(time.Millisecond)
		w.topic.appendWith(appendOutcome{err: errAppendTimeout})
		require.ErrorIs(t, w.repair("n", at), errAppendTimeout)
		w.after(time.Second)
		require.Equal(t, []int64{at}, w.offsets())
	})
}

func TestRepairLeavesOutRecordWithAnotherName(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		at := w.topic.addNamed("n", "a", time.Second)
		w.after(time.Millisecond)
		require.NoError(t, w.repair("the name before a truncation", at))
		require.Zero(t, w.topic.appended().calls)
	})
}

func TestSurveyFollowsThePendingNamedRecords(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		w.start()
		first := time.Now().UnixMilli()
		w.topic.addNamed("first", "a", time.Hour)
		w.after(time.Minute)
		second := time.Now().UnixMilli()
		at := w.topic.addNamed("second", "a", time.Hour)
		w.after(time.Minute)
		survey := w.survey()
		require.Equal(t, first, survey.Pending.Oldest)
		require.Equal(t, survey.Pending, survey.Read)

		rec := w.topic.record(at)
		for _, verdict := range []string{"accepted", "rejected"} {
			_, err := w.logs().Append(t.Context(), "a-delay", 0, []delay.Outgoing{delay.CopyOf(&rec, w.group.topicID)})
			require.NoError(t, err)
			w.after(time.Minute)
			require.False(t, w.survey().Read.Any, "a copy that is %s is no news", verdict)
		}

		w.topic.cancel("first")
		w.after(time.Minute)
		survey = w.survey()
		require.Equal(t, second, survey.Pending.Oldest)
		require.True(t, survey.Read.Any)
		w.after(time.Hour)
		require.False(t, w.survey().Pending.Any)
	})
}
