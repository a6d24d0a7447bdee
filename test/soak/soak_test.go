//go:build soak

package soak

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/proc"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

// setting returns a positive integer from the environment, or the default if it is unset.
func setting(t *testing.T, name string, without int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return without
	}
	n, err := strconv.Atoi(text)
	require.NoError(t, err, name)
	require.Positive(t, n, name)
	return n
}

type soak struct {
	names
	t          *testing.T
	rnd        *rand.Rand
	length     time.Duration
	began      time.Time
	broker     *testkafka.Cluster
	ledger     *ledger
	traffic    *traffic
	all        []*process
	steady     *process // never restarted, so it shows whether memory grows
	victim     *process // is killed now and then
	visitor    *process // joins and leaves, which causes rebalances
	away       bool     // flakyTarget's broker is unreachable or slow
	out        span     // the current or the last outage
	left       bool     // the visitor process stopped during this outage
	doubtful   []span   // outages during which the visitor process stopped
	seen       []sample // samples of the steady process
	kills      []time.Time
	rebalances []span // periods in which partitions could move
	moves      int
	outages    int
}

func TestGuaranteesHoldUnderMixedLoadAndFaults(t *testing.T) {
	minutes, seed := setting(t, "SOAK_MINUTES", 20), setting(t, "SOAK_SEED", int(time.Now().UnixNano()))
	rate := setting(t, "SOAK_RATE", 1000)
	t.Logf("SOAK_MINUTES=%d SOAK_RATE=%d SOAK_SEED=%d", minutes, rate, seed)
	testkafka.Need(t)
	s := &soak{t: t, rnd: rand.New(rand.NewPCG(uint64(seed), 1)), length: time.Duration(minutes) * time.Minute, ledger: &ledger{}}
	s.name = testkafka.UniqueName(t)
	s.prepare()
	longest := min(10*time.Minute, s.length/2)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	s.began = time.Now()
	s.traffic = &traffic{
		names: s.names, rnd: rand.New(rand.NewPCG(uint64(seed), 2)), rate: rate, ends: s.began.Add(s.length),
		client: testkafka.Client(t, s.broker, kgo.MaxBufferedRecords(50_000)),
	}
	produced := make(chan struct{})
	go func() { defer close(produced); s.traffic.run(ctx, longest) }()
	waits := []func(){
		s.ledger.read(ctx, t, s.broker, s.sources(), s.ledger.source),
		s.ledger.read(ctx, t, s.broker, s.targets(flakyTarget, false), func(r *kgo.Record) { s.ledger.target(r, false) }),
		s.ledger.read(ctx, t, s.broker, s.targets(flakyTarget, true), func(r *kgo.Record) { s.ledger.target(r, true) }),
	}
	s.disturb()
	s.finish()
	stop()
	<-produced
	for _, wait := range waits {
		wait()
	}
	s.judge()
}

func (s *soak) sources() (topics []string) {
	for _, from := range sources {
		topics = append(topics, s.topic(from.name+"-delay"))
	}
	return topics
}

// targets returns the target topic with this suffix if has is true, and all the others if it is false.
func (s *soak) targets(name string, has bool) (topics []string) {
	for _, to := range targets {
		if (to == name) == has {
			topics = append(topics, s.topic(to))
		}
	}
	return topics
}

// prepare starts two brokers, creates the topics and starts the processes. The second broker has only flakyTarget.
func (s *soak) prepare() {
	t := s.t
	s.broker = testkafka.Start(t, testkafka.WithBrokers(2), testkafka.WithProxy(), testkafka.WithOptimizer(), testkafka.WithHeap(768))
	create := func(name string, partitions int, node int32) {
		var placed [][]int32
		for range partitions {
			placed = append(placed, []int32{node})
		}
		s.broker.CreateTopicOn(s.topic(name), placed, testkafka.LogAppendTime())
	}
	for _, from := range sources {
		create(from.name+"-delay", from.partitions, 0)
		create(from.name+"-dlq", 1, 0)
	}
	for _, to := range targets {
		node := int32(0)
		if to == flakyTarget {
			node = 1
		}
		create(to, 3, node)
	}
	bin := testproc.Scheduler(t)
	dir, err := os.MkdirTemp("", "soak-") // it is kept when the run fails
	require.NoError(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("logs are in %s", dir)
			return
		}
		_ = os.RemoveAll(dir)
	})
	for _, name := range []string{"steady", "victim", "visitor"} {
		child := proc.Scheduler{Binary: bin, Files: filepath.Join(dir, name), Detach: true}
		s.all = append(s.all, &process{t: t, name: name, config: s.config, child: child})
	}
	s.steady, s.victim, s.visitor = s.all[0], s.all[1], s.all[2]
	s.steady.start()
	if s.broker.Coordinator(s.name) != 0 {
		s.broker.MoveCoordinator(s.name)
	}
	s.victim.start()
}

// config returns a process's configuration. Every process is a static member except the one named "visitor", whose
// partitions must be reassigned as soon as it stops.
func (s *soak) config(listen, name string) string {
	instance := name
	if name == "visitor" {
		instance = ""
	}
	bootstrap := s.broker.Addrs()[1] // the broker that has outages
	if s.away {
		bootstrap = s.broker.Addrs()[0]
	}
	return fmt.Sprintf(`kafka:
  brokers: [%s]
  metadata_refresh: 5s
group:
  id: %s
  instance_id: %q
  session_timeout: 10s
sources:
  - topics: ["%s-*-delay"]
memory:
  budget: %dMiB
  max_in_flight: %dMiB
commit:
  interval: %v
http:
  listen: %q
`, bootstrap, s.name, instance, s.name, budget, inFlight, commitInterval, listen)
}

// tick is the interval between two samples of the processes.
const tick = time.Second

// disturb injects faults at random times until the run is nearly over. It then ends any outage and stops s.visitor.
func (s *soak) disturb() {
	every := min(max(s.length/40, 4*time.Second), 30*time.Second)
	report := min(max(s.length/10, 10*time.Second), 30*time.Second)
	next, line := s.began.Add(every), s.began.Add(report)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for now := range ticker.C {
		if now.Sub(s.began) > s.length*95/100 {
			break
		}
		s.check()
		if now.After(next) {
			s.injectFault()
			next = time.Now().Add(every/2 + time.Duration(s.rnd.Int64N(int64(every))))
		}
		if now.After(line) {
			s.logProgress()
			line = line.Add(report)
		}
	}
	if s.away {
		s.toggleOutage()
	}
	if s.visitor.started() {
		s.toggleVisitor()
	}
}

// injectFault does one of three things at random: toggle a broker outage, start or stop s.visitor, or kill s.victim.
func (s *soak) injectFault() {
	switch n := s.rnd.IntN(10); {
	case n < 4:
		s.toggleOutage()
	case n < 7:
		s.toggleVisitor()
	default:
		s.kill()
	}
}

// toggleOutage starts or ends an outage of flakyTarget's broker. No process is killed during an outage: its sends
// would arrive when the broker returns, and would look like forbidden duplicates.
func (s *soak) toggleOutage() {
	s.away = !s.away
	if !s.away {
		s.broker.Proxy(1).Resume()
		s.out.to = time.Now().Add(10 * time.Second).UnixMilli() // The schedulers take some time to notice the recovery.
		if s.left {
			s.doubtful = append(s.doubtful, s.out)
		}
		return
	}
	s.outages++
	s.left, s.out = false, span{from: time.Now().Add(-2 * time.Second).UnixMilli()}
	if s.rnd.IntN(2) == 0 {
		s.broker.Proxy(1).Refuse()
	} else {
		s.broker.Proxy(1).Delay(2 * time.Second)
	}
}

// toggleVisitor starts the process s.visitor, or stops it if it is running. Either causes a rebalance.
func (s *soak) toggleVisitor() {
	s.moves++
	from := time.Now()
	defer func() {
		s.rebalances = append(s.rebalances, span{from.UnixMilli(), time.Now().Add(sessionTimeout).UnixMilli()})
	}()
	if !s.visitor.started() {
		s.visitor.start()
		return
	}
	exit := s.visitor.end(syscall.SIGTERM)
	if s.away {
		s.left = true // It may exit with an error about unanswered sends.
		return
	}
	require.NoError(s.t, exit, "the visitor did not end well")
}

func (s *soak) kill() {
	if s.away {
		s.toggleOutage()
		return
	}
	s.kills = append(s.kills, time.Now())
	require.Error(s.t, s.victim.end(syscall.SIGKILL), "it had ended by itself")
	s.victim.start()
}

// check checks the memory of all running processes, and keeps a sample of the one that is never restarted.
func (s *soak) check() {
	for _, p := range s.all {
		if !p.started() {
			continue
		}
		p.requireRunning()
		if seen := p.check(); p == s.steady && seen.goroutines > 0 {
			s.seen = append(s.seen, seen)
		}
	}
}

func (s *soak) logProgress() {
	var each []string
	for _, p := range s.all {
		if p.started() {
			seen := p.check()
			each = append(each, fmt.Sprintf("%s %.0f MiB, %.0f pending, %.0f of them far", p.name, seen.resident/(1<<20), seen.pending, seen.far))
		}
	}
	s.t.Logf("%v of %v: %s; %s (of %d MiB); %d kills, %d moves, %d outages", time.Since(s.began).Round(time.Second), s.length,
		s.ledger.report(), strings.Join(each, ", "), documented, len(s.kills), s.moves, s.outages)
}

// finish waits until all produced records have arrived, and a little longer for duplicates. It then stops the
// processes.
func (s *soak) finish() {
	wait := time.NewTimer(time.Until(s.traffic.ends) + 2*time.Second)
	<-wait.C
	require.NoError(s.t, s.traffic.client.Flush(s.t.Context()))
	produced := int(s.traffic.produced.Load())
	require.Eventually(s.t, func() bool { s.checkMemory(); return s.ledger.settled(produced) }, 2*time.Minute, time.Second,
		"lost: %v", lazily(func() any { return s.ledger.missing() }))
	quiet := time.NewTimer(5 * time.Second)
	<-quiet.C
	s.logProgress()
	for _, p := range []*process{s.steady, s.victim} {
		require.NoError(s.t, p.end(syscall.SIGTERM), "%s did not end well", p.name)
	}
}

// checkMemory checks the memory of all running processes without keeping a sample.
func (s *soak) checkMemory() {
	for _, p := range s.all {
		if p.started() {
			p.check()
		}
	}
}

// lazily formats a message argument only when the message is printed.
type lazily func() any

// String implements fmt.Stringer.
func (l lazily) String() string { return fmt.Sprint(l()) }

func (s *soak) judge() {
	t := s.t
	if err := s.traffic.failed.Load(); err != nil {
		require.NoError(t, *err, "the load itself failed")
	}
	s.ledger.compare()
	t.Log(s.ledger.report())
	require.Zero(t, s.ledger.wrong, strings.Join(s.ledger.faults, "\n"))
	doubts, peak := 0.0, int64(0)
	for _, p := range s.all {
		doubts, peak = doubts+p.doubts, max(peak, p.peak)
	}
	incomplete := slices.ContainsFunc(s.all, func(p *process) bool {
		log, _ := os.ReadFile(p.child.LogFile()) // The visitor may never have started.
		return strings.Contains(string(log), "the search of a target after a crash is incomplete")
	})
	s.ledger.checkDuplicates(t, s.kills, incomplete, s.doubtful, s.rebalances, doubts)
	t.Logf("%d MiB resident at the most, %d are stated", peak>>20, documented)
	s.requireNoGrowth("resident memory", 16<<20, func(x sample) float64 { return x.resident })
	s.requireNoGrowth("goroutines", 50, func(x sample) float64 { return x.goroutines })
	s.requireNoGrowth("open files", 20, func(x sample) float64 { return x.files })
}

// requireNoGrowth requires that a measurement of s.steady stops growing once the backlog peaks, halfway through the run.
// The median near the end may exceed the median at the peak by 20% plus the parameter some.
func (s *soak) requireNoGrowth(what string, some float64, of func(sample) float64) {
	n := len(s.seen)
	median := func(part []sample) float64 {
		var v []float64
		for _, x := range part {
			v = append(v, of(x))
		}
		slices.Sort(v)
		return v[len(v)/2]
	}
	require.Greater(s.t, n, 20, "the steady process was hardly seen")
	if s.length >= 5*time.Minute { // A shorter run never exceeds the memory budget.
		require.Positive(s.t, s.seen[n-1].readBack, "every payload fitted into the budget: the load was too small to show anything")
	}
	before, after := median(s.seen[n/2:n*5/8]), median(s.seen[n*7/8:])
	s.t.Logf("%s: %.0f after half of the time, %.0f towards the end", what, before, after)
	require.LessOrEqual(s.t, after, before*1.2+some, "%s grows", what)
}
