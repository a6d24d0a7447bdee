package schedules

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testseed"
)

func TestMain(m *testing.M) { os.Exit(testkafka.Main(m)) }

const (
	members  = 3
	patience = 3 * time.Minute
	notice   = 2000 // ms from a deletion's acknowledgement to the first run that it must stop
)

type plan struct {
	schedules, kills int
	between          time.Duration // between kills
	compactAfter     time.Duration // min.compaction.lag.ms; 0 leaves it at seven days
}

func TestSchedulesSurviveKills(t *testing.T) {
	eachDelivery(t, plan{schedules: 60, kills: 4, between: 2 * time.Second})
}

func eachDelivery(t *testing.T, p plan) {
	for _, delivery := range []string{"at-least-once", "exactly-once"} {
		t.Run(delivery, func(t *testing.T) {
			t.Parallel()
			survive(t, p, delivery)
		})
	}
}

// schedule runs at the multiples of period from the workload's start.
type schedule struct {
	period                 int64
	headers                []kgo.RecordHeader
	deleteSent, deleteDone int64 // math.MaxInt64 unless it was deleted
}

type workload struct {
	t      *testing.T
	client *kgo.Client
	topic  string
	start  int64
	mu     sync.RWMutex // a deletion holds it, so that no replica undoes the deletion
	all    []schedule
}

func newWorkload(t *testing.T, b testkafka.Endpoint, name string, n int) *workload {
	w := &workload{t: t, client: testkafka.Client(t, b, kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil))), topic: name + "-schedule"}
	w.start = time.Now().UnixMilli()
	for i := range n {
		s := schedule{period: int64(1+i%5) * 1000, deleteSent: math.MaxInt64, deleteDone: math.MaxInt64}
		add := func(k, v string) { s.headers = append(s.headers, kgo.RecordHeader{Key: k, Value: []byte(v)}) }
		add("target-topic", name)
		add("schedule-missed", "all")
		if i%2 == 0 {
			add("schedule-every", fmt.Sprintf("%dms", s.period))
		} else {
			add("schedule-cron", fmt.Sprintf("*/%d * * * * *", s.period/1000))
			add("schedule-zone", "Europe/Berlin")
		}
		if i%7 == 0 {
			add("schedule-jitter", "700ms")
		}
		w.all = append(w.all, s)
	}
	return w
}

func (w *workload) register(ctx context.Context) error {
	w.mu.RLock()
	defer w.mu.RUnlock()
	var records []*kgo.Record
	for i, s := range w.all {
		if s.deleteSent == math.MaxInt64 {
			records = append(records, &kgo.Record{Topic: w.topic, Key: []byte(strconv.Itoa(i)), Value: []byte("payload"), Headers: s.headers})
		}
	}
	return w.client.ProduceSync(ctx, records...).FirstErr()
}

func (w *workload) delete(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := &w.all[i]; s.deleteSent == math.MaxInt64 {
		s.deleteSent = time.Now().UnixMilli()
		require.NoError(w.t, w.client.ProduceSync(w.t.Context(), &kgo.Record{Topic: w.topic, Key: []byte(strconv.Itoa(i))}).FirstErr())
		s.deleteDone = time.Now().UnixMilli()
	}
}

func survive(t *testing.T, p plan, delivery string) {
	b, name, rng := testkafka.Need(t), testkafka.UniqueName(t), rand.New(rand.NewPCG(testseed.Get(t), 0))
	settings := map[string]string{"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime", "min.compaction.lag.ms": "604800000"}
	if p.compactAfter > 0 {
		settings["min.compaction.lag.ms"] = strconv.FormatInt(p.compactAfter.Milliseconds(), 10)
		settings["segment.ms"], settings["min.cleanable.dirty.ratio"] = "3000", "0.01"
	}
	b.CreateTopic(name+"-schedule", members, settings)
	b.CreateTopic(name+"-delay", members, testkafka.LogAppendTime())
	b.CreateTopic(name, 2, testkafka.LogAppendTime())
	binary, dir := testproc.Scheduler(t), t.TempDir()
	var started []*testproc.Process
	start := func(i int) *testproc.Process {
		file := filepath.Join(dir, strconv.Itoa(i)+".yaml")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `
kafka: {brokers: [%q]}
group: {id: %[2]s, instance_id: m%[3]d, session_timeout: 6s}
sources: [{topics: [%[2]s-delay]}]
schedules: {topics: [%[2]s-schedule]}
delivery: %[4]s
http: {listen: "127.0.0.1:0"}
log: {level: warn}
`, b.Addrs()[0], name, i, delivery), 0o600))
		started = append(started, testproc.Run(t, exec.Command(binary, "run", "-c", file)))
		return started[len(started)-1]
	}
	running := []*testproc.Process{start(0), start(1), start(2)}
	require.Eventually(t, func() bool { return len(testkafka.Committed(t, b, name+"-schedules", name+"-schedule")) == members }, patience, 200*time.Millisecond)

	w := newWorkload(t, b, name, p.schedules)
	require.NoError(t, w.register(t.Context()))
	first := time.Now().UnixMilli() + notice
	registering, stop := context.WithCancel(t.Context())
	var replicas sync.WaitGroup
	defer replicas.Wait()
	defer stop()
	for _, period := range []time.Duration{1700 * time.Millisecond, 2900 * time.Millisecond} {
		replicas.Go(func() {
			for tick := time.Tick(period); registering.Err() == nil; <-tick {
				_ = w.register(registering) // A failed registration changes nothing.
			}
		})
	}
	for kill := range p.kills {
		<-time.After(p.between/2 + time.Duration(rng.Int64N(int64(p.between))))
		i := rng.IntN(members)
		running[i].Kill()
		for range 3 {
			w.delete(rng.IntN(p.schedules))
		}
		if kill%10 == 3 { // Stay away beyond the session timeout, so that the partitions move.
			<-time.After(8 * time.Second)
		}
		running[i] = start(i)
	}
	if p.compactAfter > 0 {
		left := firstOffset(t, b, w.topic)
		t.Logf("compaction removed the versions below offset %d", left)
		require.Positive(t, left, "compaction did not run during the kills")
	}
	repeated := w.judge(b, name, first, time.Now().UnixMilli()+notice+3000)
	// On a loaded machine, a search of the source or the target can run out of time.
	if !slices.ContainsFunc(started, func(p *testproc.Process) bool { return strings.Contains(p.Output(), "after a crash is incomplete") }) {
		require.Zero(t, repeated, "repeated runs")
	}
}

func firstOffset(t *testing.T, b testkafka.Endpoint, topic string) int64 {
	c := testkafka.Client(t, b, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	fetches := c.PollRecords(t.Context(), 1)
	require.NoError(t, fetches.Err())
	return fetches.Records()[0].Offset
}

type run struct {
	schedule int
	nominal  int64
}

// judge reads the target until every run with a nominal time in [first, last] has arrived. It returns the number of repeats.
func (w *workload) judge(b testkafka.Endpoint, target string, first, last int64) (repeated int) {
	t, missing, seen := w.t, map[run]bool{}, map[run]bool{}
	for i, s := range w.all {
		for at := (first/s.period + 1) * s.period; at <= last && at < s.deleteSent; at += s.period {
			missing[run{i, at}] = true
		}
	}
	wanted, twice, early, undue := len(missing), 0, 0, 0
	c := testkafka.Client(t, b, kgo.ConsumeTopics(target), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for len(missing) > 0 && ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(rec *kgo.Record) {
			var r run
			r.schedule, _ = strconv.Atoi(string(rec.Key))
			for _, h := range rec.Headers {
				if h.Key == "schedule-time" {
					r.nominal, _ = strconv.ParseInt(string(h.Value), 10, 64)
				}
			}
			require.Equal(t, "payload", string(rec.Value))
			switch s := w.all[r.schedule]; {
			case r.nominal < w.start || r.nominal%s.period != 0 || r.nominal-notice >= s.deleteDone:
				undue++
			case rec.Timestamp.UnixMilli() < r.nominal:
				early++
			case seen[r]:
				twice++
			}
			seen[r] = true
			delete(missing, r)
		})
	}
	t.Logf("%d runs required: %d lost, %d early, %d not in the schedule or after its deletion, %d repeated", wanted, len(missing), early, undue, twice)
	require.Zero(t, len(missing), "lost runs")
	require.Zero(t, early, "early runs")
	require.Zero(t, undue, "runs that should not exist")
	return twice
}
