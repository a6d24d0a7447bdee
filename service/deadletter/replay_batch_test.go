package deadletter

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

// failureOf returns a dead letter of the record at a/0/origin, with the value KEY-ORIGIN. more has further headers' names and values.
func failureOf(key string, origin int, more ...string) delay.Record {
	rec := delay.Record{Topic: "a-dlq", Key: []byte(key), Value: fmt.Appendf(nil, "%s-%d", key, origin)}
	for h := range slices.Chunk(append([]string{"original-topic", "a", "original-partition", "0", "original-offset", strconv.Itoa(origin)}, more...), 2) {
		rec.Headers = slices.DeleteFunc(rec.Headers, func(old delay.Header) bool { return string(old.Key) == h[0] })
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h[0]), Value: []byte(h[1])})
	}
	return rec
}

func timerOf(origin int, reason delay.Reason) delay.Record {
	return failureOf("k", origin, "original-topic", "a-delay", "target-topic", "a", "delay-ms", "5000", "dlq-reason", string(reason))
}

func withValue(rec delay.Record, value []byte) delay.Record {
	rec.Value = value
	return rec
}

func replayEnvOf(letters ...delay.Record) *replayEnv {
	b := newBrokers()
	partitions := map[int32][]delay.Record{}
	for _, rec := range letters {
		rec.Offset = int64(len(partitions[rec.Partition]))
		partitions[rec.Partition] = append(partitions[rec.Partition], rec)
	}
	b.letters["a-dlq"] = partitions
	return &replayEnv{brokers: b, journal: newFakeJournal(b)}
}

func (w *replayEnv) replay(t *testing.T, r Request, batch int) Replay {
	t.Helper()
	p, _ := w.process(0)
	p.opts.Batch = batch
	done, err := p.Replay(t.Context(), r, nil)
	require.NoError(t, err)
	return done
}

func (w *replayEnv) arrivals() (values []string) {
	for _, r := range w.brokers.arrived {
		values = append(values, string(r.Value))
	}
	return values
}

func (w *replayEnv) warnings(o Options, r Request) []string {
	o.ReplayerOptions = o.withDefaults()
	v := newReview(&o, r)
	for partition, records := range w.brokers.letters["a-dlq"] {
		for n := range records {
			v.add(new(NewIncident(Log{Topic: "a-dlq", Partition: partition}, &records[n])), &records[n], thisReplay)
		}
	}
	v.limit()
	return v.warnings()
}

func TestReplaySortsKeyWithinItsOriginalPartition(t *testing.T) {
	w := replayEnvOf(failureOf("k", 9), failureOf("j", 8), failureOf("k", 1, "original-partition", "1"),
		failureOf("k", 2, "original-offset", "unknown"), failureOf("k", 5), failureOf("j", 3), failureOf("k", 7))
	w.replay(t, Request{}, 10)
	require.Equal(t, []string{"k-5", "j-3", "k-1", "k-2", "k-7", "j-8", "k-9"}, w.arrivals())
	require.Equal(t, map[State]int{Replayed: 7}, w.journal.states())
}

func TestReplayArrangesRetriesOfSourceThatItDoesNotKnow(t *testing.T) {
	exhausted := func(origin, at int) delay.Record {
		return failureOf("k", origin, "dlq-reason", "MAX_RETRY_EXCEEDED",
			"dlq-detail", fmt.Sprint("no attempt is left; read at again/0/", at+10), "delay-id", fmt.Sprintf("again/0/%d/5", at))
	}
	w := replayEnvOf(exhausted(2, 1), exhausted(1, 2), exhausted(1, 3))
	warnings := w.warnings(Options{}, Request{})
	w.replay(t, Request{}, 10)
	require.Equal(t, []string{"k-1", "k-2"}, w.arrivals())
	require.Equal(t, []string{warnReordered + ": 1, such as a-dlq/0/0", warnMerged + ": 1, such as a-dlq/0/2"}, warnings)
}

func TestReplayKeepsTimersInOrderOfTheirDueTimes(t *testing.T) {
	for _, to := range []Target{{}, {Topic: "b"}, {Retry: true}, {Redelivery: "g"}} {
		for _, reason := range []delay.Reason{delay.ReasonUnknownTopic, delay.ReasonExpired} {
			w := replayEnvOf(timerOf(2, reason), timerOf(1, reason), timerOf(2, reason))
			w.replay(t, Request{To: to, Stale: reason == delay.ReasonExpired}, 10)
			require.Equal(t, []string{"k-2", "k-1"}, w.arrivals(), "%s to %+v", reason, to)
		}
	}
}

func TestReplayedTimerIsDueWhenItIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := replayEnvOf(timerOf(1, delay.ReasonUnknownTopic), timerOf(2, delay.ReasonUnknownTopic))
		w.replay(t, Request{Rate: 0.01}, 10)
		require.Equal(t, strconv.FormatInt(time.Now().UnixMilli(), 10), string(delay.Find(w.brokers.arrived[1].Headers, delay.HeaderDeliverAt)))
	})
}

func TestReplayMergesOnlyIdenticalDeadLetters(t *testing.T) {
	one := failureOf("k", 1)
	with := func(more ...string) delay.Record { return failureOf("k", 1, more...) }
	readAt := func(at string) delay.Record {
		return with("dlq-reason", "UNKNOWN_TOPIC", "dlq-detail", "missing; read at "+at)
	}
	gaveUp := func(in, id string) delay.Record {
		return with("dlq-reason", "MAX_RETRY_EXCEEDED", "previous-topic", in, "delay-id", id)
	}
	const springGroup = "kafka_dlt-original-consumer-group"
	for name, c := range map[string]struct {
		a, b delay.Record
		sent int
	}{
		"identical":              {one, one, 1},
		"another error":          {one, with("last-error-msg", "x", "retry-count", "2", "dlq-time", "1790000000000", "previous-topic", "a-retry"), 1},
		"another offset":         {one, with("original-offset", "0"), 2},
		"another partition":      {one, with("original-partition", "1"), 2},
		"another topic":          {one, with("original-topic", "a-retry"), 2},
		"an unknown origin":      {with("original-offset", "x"), with("original-offset", "x"), 2},
		"another destination":    {one, with("target-topic", "b"), 2},
		"another group":          {with("target-topic", "b", "target-group", "x"), with("target-topic", "b", "target-group", "y"), 2},
		"another group (Spring)": {with(springGroup, "x"), with(springGroup, "y"), 2},
		"another replay count":   {one, with("replay-count", "1"), 2},
		"another key":            {one, withValue(failureOf("j", 1), one.Value), 2},
		"another value":          {one, withValue(one, []byte("x")), 2},
		"null and empty":         {withValue(one, nil), withValue(one, []byte{}), 2},
		"another header":         {with("part", "1"), with("part", "2"), 2},
		"two timers":             {readAt("a-delay/0/1"), readAt("a-delay/0/2"), 2},
		"two timers elsewhere":   {readAt("timers/0/1"), readAt("timers/1/1"), 2},
		"one timer twice":        {readAt("a-delay/0/1"), readAt("a-delay/0/1"), 1},
		"a repeated retry":       {readAt("a-retry/0/1"), readAt("a-retry/0/2"), 1},
		"another name":           {with("dlq-name", "x", "dlq-reason", "UNKNOWN_TOPIC"), with("dlq-name", "y", "dlq-reason", "UNKNOWN_TOPIC"), 2},
		"two delivered timers":   {with("delay-id", "a-delay/0/1/5"), with("delay-id", "a-delay/0/2/5"), 2},
		"two delivered retries":  {with("delay-id", "a-retry/0/1/5"), with("delay-id", "a-retry/0/2/5"), 1},
		"an unknown source":      {with("delay-id", "timers/0/1/5"), with("delay-id", "timers/0/2/5"), 2},
		"an unknown last rung":   {gaveUp("b", "again/0/1/5"), gaveUp("b", "again/0/2/5"), 1},
		"timers tried in place":  {gaveUp("a", "timers/0/1/5"), gaveUp("a", "timers/0/2/5"), 2},
		"timers tried elsewhere": {gaveUp("b", "b-delay/0/1/5"), gaveUp("b", "b-delay/0/2/5"), 2},
		"one more header":        {one, with("part", "2"), 2},
	} {
		t.Run(name, func(t *testing.T) {
			// The last two are out of order, so that the batch is always arranged.
			w := replayEnvOf(c.a, c.b, failureOf("z", 9), failureOf("z", 8))
			done := w.replay(t, Request{}, 10)
			require.EqualValues(t, 4, done.Sent)
			require.EqualValues(t, 2-c.sent, done.Merged)
			require.Len(t, w.arrivals(), c.sent+2)
		})
	}
}

func TestRepeatsOfRejectedRecordStayOpen(t *testing.T) {
	w := replayEnvOf(failureOf("k", 2), failureOf("k", 2), failureOf("k", 1), failureOf("k", 1))
	w.brokers.refuse = func(r delay.Outgoing) string { return map[string]string{"k-2": "too large"}[string(r.Value)] }
	w.replay(t, Request{}, 10)
	require.Equal(t, []string{"k-1"}, w.arrivals())
	require.Equal(t, map[State]int{Replayed: 2, Open: 2}, w.journal.states())
	require.Equal(t, "too large", w.journal.note("a-dlq", 0, 1))
}

// A target's rate limit cuts a batch into transactions, and none may pass a dead letter that is still to be sent.
func TestKilledReplayOfShuffledKeysNeitherRepeatsNorSkips(t *testing.T) {
	for _, limited := range []bool{false, true} {
		for last := 1; last < 40; last++ {
			synctest.Test(t, func(t *testing.T) {
				w := replayEnvOf(failureOf("k", 3), failureOf("k", 2), failureOf("k", 1), failureOf("j", 5), failureOf("j", 4), failureOf("j", 5))
				want := []string{"k-1", "k-2", "k-3", "j-4", "j-5"}
				killed, _ := w.process(last)
				next, _ := w.process(0)
				if limited {
					killed.cluster.Controls = &fakeControls{}
					next.cluster.Controls = &fakeControls{}
					want = []string{"k-3", "k-2", "k-1", "j-5", "j-4", "j-5"}
				}
				_, _ = killed.Replay(t.Context(), Request{}, nil)
				time.Sleep(31 * time.Second) //nolint:forbidigo // another process may take over then
				require.NoError(t, resumeLast(t.Context(), t, w, next))
				require.Equal(t, want, w.arrivals(), "killed at step %d", last)
				require.Equal(t, map[State]int{Replayed: 6}, w.journal.states())
			})
		}
	}
}

func TestPlanWarnsOfWhatFallsShort(t *testing.T) {
	type letters = []delay.Record
	first := failureOf("k", 1)
	second := failureOf("k", 2)
	elsewhere := second
	elsewhere.Partition = 1
	limited := Options{Places: Places{IsRateLimited: func(string) bool { return true }}}
	for name, c := range map[string]struct {
		letters  letters
		opts     Options
		request  Request
		want, at string
	}{
		"one transaction":    {letters: letters{second, first}, want: warnReordered, at: "0/0"},
		"a name":             {letters: letters{first, failureOf("k", 2, "dlq-name", "n")}, request: Request{Stale: true}, want: warnNamed, at: "0/1"},
		"a rate, in order":   {letters: letters{first, second}, request: Request{Rate: 1}},
		"a rate":             {letters: letters{second, first}, request: Request{Rate: 1}, want: warnOrderRate, at: "0/0"},
		"a target's limit":   {letters: letters{second, first}, opts: limited, want: warnOrderRate, at: "0/0"},
		"large records":      {letters: letters{withValue(second, make([]byte, maxBatchBytes)), first}, want: warnOrder, at: "0/0"},
		"two partitions":     {letters: letters{first, elsewhere}, want: warnOrder, at: "1/0"},
		"a limit":            {letters: letters{second, first}, request: Request{Max: 1}, want: warnOrderLimit, at: "0/0"},
		"a limit, in order":  {letters: letters{first, second}, request: Request{Max: 1}},
		"a repeat":           {letters: letters{first, first}, want: warnMerged, at: "0/1"},
		"a repeat at a rate": {letters: letters{first, first}, request: Request{Rate: 1}, want: warnSplit, at: "0/1"},
		"two groups":         {letters: letters{first, failureOf("k", 1, "target-group", "x")}, want: warnDiffering, at: "0/1"},
		"due timers":         {letters: letters{timerOf(2, delay.ReasonUnknownTopic), timerOf(1, delay.ReasonUnknownTopic)}, request: Request{Rate: 1}},
		"a refused timer":    {letters: letters{timerOf(1, delay.ReasonDelayOutOfRange)}, want: warnOwnDelay, at: "0/0"},
		"a diverted timer":   {letters: letters{timerOf(1, delay.ReasonLoop)}, request: Request{To: Target{Topic: "a"}}, want: warnEarly, at: "0/0"},
		"a retry":            {letters: letters{first}, request: Request{To: Target{Retry: true, Delay: Span(time.Minute)}}, want: fmt.Sprintf(warnRetryDelay, "1m0s"), at: "0/0"},
	} {
		t.Run(name, func(t *testing.T) {
			var want []string
			if c.want != "" {
				want = []string{c.want + ": 1, such as a-dlq/" + c.at}
			}
			require.Equal(t, want, replayEnvOf(c.letters...).warnings(c.opts, c.request))
		})
	}
}

func TestPlanSaysThatItCheckedOnlySome(t *testing.T) {
	v := newReview(&Options{}, Request{})
	for range maxReviewed + 1 {
		v.add(&Incident{}, nil, thisReplay)
	}
	require.Len(t, v.letters, maxReviewed)
	require.Contains(t, v.warnings()[0], "Only 100000 dead letters were checked")
}

func TestPlanPredictsDisorderAndRepeatsOfRandomReplays(t *testing.T) {
	rnd := rand.New(rand.NewPCG(testseed.Get(t), 0))
	for range 300 {
		var letters []delay.Record
		distinct := map[int]bool{}
		for range 1 + rnd.IntN(12) {
			origin := 10 + rnd.IntN(20)
			distinct[origin] = true
			letters = append(letters, failureOf(strconv.Itoa(origin%3), origin))
		}
		w := replayEnvOf(letters...)
		batch := 1 + rnd.IntN(12)
		warnings := strings.Join(w.warnings(Options{ReplayerOptions: ReplayerOptions{Batch: batch}}, Request{}), "\n")
		require.EqualValues(t, len(letters), w.replay(t, Request{}, batch).Sent)

		require.Len(t, slices.Compact(w.brokers.values("a")), len(distinct))
		latest := map[byte]string{}
		disordered := map[byte]bool{}
		for _, value := range w.arrivals() {
			if value < latest[value[0]] {
				disordered[value[0]] = true
			}
			latest[value[0]] = value
		}
		for warning, n := range map[string]int{warnOrder: len(disordered), warnSplit: len(w.arrivals()) - len(distinct), warnMerged: len(letters) - len(w.arrivals())} {
			if n == 0 {
				require.NotContains(t, warnings, warning)
			} else {
				require.Contains(t, warnings, fmt.Sprintf("%s: %d,", warning, n))
			}
		}
	}
}
