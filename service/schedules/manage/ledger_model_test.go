package manage

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rcrowley/go-metrics"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/lifecycle"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/fakebroker/fakecluster"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/testing/testseed"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/schedules/runner"
)

const (
	shopTopic, shopSource = "shop-schedule", "shop-delay"
	aDay                  = 24 * time.Hour
)

func pass(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // synctest time passes at once
}

// wire is one process's network. It breaks after a number of writes, as if the process was killed.
type wire struct {
	network *kfake.VirtualNetwork
	mu      sync.Mutex
	writes  int
	conns   []net.Conn
}

func (w *wire) Dial(network, address string) (net.Conn, error) {
	conn, err := w.network.DialContext(context.Background(), network, address)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.conns = append(w.conns, conn)
	return wireConn{conn, w}, nil
}

func (w *wire) breakAfter(writes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes = writes
}

type wireConn struct {
	net.Conn
	wire *wire
}

func (c wireConn) Write(b []byte) (int, error) {
	w := c.wire
	w.mu.Lock()
	w.writes--
	broken, conns := w.writes < 0, w.conns
	if broken {
		w.conns = nil
	}
	w.mu.Unlock()
	if !broken {
		return c.Conn.Write(b)
	}
	for _, conn := range conns {
		_ = conn.Close()
	}
	return 0, syscall.ECONNRESET
}

// shop bills its customers through the real runner and commands, on an embedded broker and a simulated clock.
type shop struct {
	*testing.T
	rng       *rand.Rand
	network   kfake.VirtualNetwork
	broker    *fakecluster.Cluster
	config    *config.Config
	compacts  bool
	forgets   bool // the source has a retention of a week
	customers []*ledger
	diary     []string

	wire    *wire // the scheduler's; nil while it is down
	stop    func()
	read    int64 // the source's next offset
	charged map[string][]charge
	gaps    []spec.Gap

	// These tell whether a gap has a reason.
	committed time.Time // when a scheduler last committed
	copied    bool      // it has stopped cleanly since, and no run was triggered afterwards
	compacted bool
	mayGap    bool
	// pauseAtRisk means that a pod has written a schedule over an operator's pause since the scheduler's last clean stop.
	pauseAtRisk bool
}

func (s *shop) note(format string, args ...any) {
	s.diary = append(s.diary, time.Now().UTC().Format("01-02 15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (s *shop) between(from, to time.Duration) time.Duration {
	return (from + time.Duration(s.rng.Int64N(int64(to-from)))).Truncate(time.Millisecond)
}

func oneOf[T any](s *shop, choices ...T) T { return choices[s.rng.IntN(len(choices))] }

func (s *shop) cluster(w *wire) connection.Options {
	return connection.Options{Brokers: s.broker.ListenAddrs(), Dialer: w}
}

// command runs one command. Its clients end with it, because idle ones would make a simulated day slow.
func (s *shop) command(run func(*Service)) {
	service, err := New(s.config, nil, zap.NewNop())
	require.NoError(s, err)
	service.Close()
	service.cluster = s.cluster(&wire{network: &s.network, writes: math.MaxInt})
	service.admin, err = kafkaadmin.New(service.cluster)
	require.NoError(s, err)
	service.fetcher, err = fetch.New(fetch.Options{Options: service.cluster}, zap.NewNop(), nil)
	require.NoError(s, err)
	defer service.Close()
	run(service)
}

func (s *shop) operate(r Request) (err error) {
	r.Topic, r.By = shopTopic, "support"
	s.command(func(service *Service) {
		var p *Plan
		if p, err = service.Plan(s.Context(), r); err == nil {
			err = service.Apply(s.Context(), p)
		}
	})
	s.copied = s.copied && (r.Action != Trigger || err != nil)
	s.note("operator: %s %s %s: %v", r.Action, r.Name, r.For, err)
	return err
}

// produce writes customers' schedules as the shop's pods do.
func (s *shop) produce(customers ...*ledger) {
	var writes []write
	for _, l := range customers {
		t := l.current()
		d := spec.Definition{
			Name: l.name, Target: "shop", Days: t.days, Months: t.months, Zone: t.start.Location().String(), Start: t.start.UnixMilli(),
			Paused: t.paused, Value: []byte(strconv.Itoa(t.amount)),
		}
		if !t.end.IsZero() {
			d.End = t.end.UnixMilli()
		}
		out := d.Record(shopTopic)
		if t.deleted {
			out = spec.Tombstone(shopTopic, l.name)
		}
		writes = append(writes, write{record: out})
		s.pauseAtRisk = s.pauseAtRisk || t.held
	}
	s.command(func(service *Service) {
		_, err := service.write(s.Context(), shopTopic, writes...)
		require.NoError(s, err)
	})
}

// agree changes a customer's terms from now on.
func (s *shop) agree(l *ledger, what string, change func(*terms)) {
	var t terms
	if len(l.terms) > 0 {
		t = l.current()
	}
	t.from, t.signUp = time.Now(), false
	change(&t)
	l.terms = append(l.terms, t)
	s.note("%s %s: %v", l.name, what, t)
}

// avoidRenewal waits while a period of the customer is about to begin, because a change needs some notice.
func (s *shop) avoidRenewal(l *ledger) {
	if _, next := l.current().around(time.Now().Add(-time.Second)); time.Until(next) < 5*time.Second {
		pass(time.Until(next) + time.Second)
	}
}

// signUp begins a subscription, or a trial. The schedule is written with a lag.
func (s *shop) signUp(l *ledger) {
	zone, err := time.LoadLocation(oneOf(s, "UTC", "Asia/Tokyo"))
	require.NoError(s, err)
	lag := oneOf(s, -time.Second, 0, time.Millisecond, 90*time.Second, s.between(0, 23*time.Hour), -s.between(time.Minute, 5*aDay))
	start := time.Now().Add(-lag).Truncate(time.Millisecond).In(zone)
	if !l.mayReturnAnew(time.Now().Add(-max(lag, 0))) {
		return
	}
	s.agree(l, "signs up", func(t *terms) {
		*t = terms{from: t.from, held: t.held, start: start, amount: 1 + s.rng.IntN(1000), signUp: true, days: oneOf(s, 0, 1, 1, 7)}
		if t.days == 0 {
			t.months = 1
		}
	})
	s.produce(l)
}

// importPaid adds a customer who has paid for the current period elsewhere.
func (s *shop) importPaid(l *ledger) {
	s.agree(l, "is imported", func(t *terms) {
		t.days, t.amount = oneOf(s, 1, 7), 1+s.rng.IntN(1000)
		t.start = time.Now().Add(-s.between(0, aDay)).Truncate(time.Millisecond).UTC().AddDate(0, 0, -t.days*oneOf(s, 1, 3))
	})
	s.produce(l)
}

func (s *shop) customerActs(l *ledger) {
	t := l.current()
	_, next := t.around(time.Now())
	switch gone := t.deleted || !t.end.IsZero(); {
	case gone && l.mayReturnAnew(time.Now()), t.paused && l.mayReturnAnew(time.Now()) && s.rng.IntN(2) == 0:
		s.signUp(l)
		return
	case gone && !s.chargedToday(l) && time.Since(t.start) < aDay: // It is open whether the period that they missed is owed.
		return
	case gone:
		s.agree(l, "stays after all", func(t *terms) { t.deleted, t.end = false, time.Time{} })
	case t.start.After(time.Now()) && l.mayReturnAnew(time.Now()) && s.rng.IntN(3) == 0:
		s.signUp(l) // The trial is cut short.
		return
	default:
		s.agree(l, "changes", oneOf(s,
			func(t *terms) { t.amount++ },
			func(t *terms) { t.paused = !t.paused },
			func(t *terms) { t.paused = false },
			func(t *terms) { t.end = t.from.Truncate(time.Millisecond) },
			func(t *terms) { t.end = next.Add(-time.Second) },
			func(t *terms) { t.deleted, t.held = true, false },
		))
	}
	s.produce(l)
}

func (s *shop) chargedToday(l *ledger) bool {
	return slices.ContainsFunc(l.owed(time.Now()), func(c charge) bool { return time.Since(c.at) < aDay })
}

// set changes one field, as scheduler schedules set does.
func (s *shop) set(f Form, field string) error {
	return s.operate(Request{Action: Set, Name: f.Name, Forms: []*Form{&f}, Edit: &Edit{Named: map[string]bool{field: true}}})
}

func (s *shop) operatorActs(l *ledger) {
	t := l.current()
	last, _ := t.around(time.Now())
	if t.deleted {
		return
	}
	switch s.rng.IntN(5) {
	case 0:
		require.NoError(s, s.set(Form{Name: l.name, Value: strconv.Itoa(t.amount + 1)}, "value"))
		s.agree(l, "gets another price", func(t *terms) { t.amount++ })
	case 1:
		require.NoError(s, s.operate(Request{Action: map[bool]string{false: Pause, true: Resume}[t.held], Name: l.name}))
		s.agree(l, "is held or released", func(t *terms) { t.held, t.paused = !t.held, t.paused && !t.held })
	case 2: // The operator does not force it.
		start := last.Add(oneOf(s, time.Hour, 3*time.Hour, 20*time.Hour, 20*aDay))
		_, next := terms{start: start, days: t.days, months: t.months}.around(time.Now().Add(-5 * time.Second))
		owed := l.owed(time.Now())
		if len(owed) == 0 || !owed[len(owed)-1].at.Equal(last) || !t.end.IsZero() || t.paused || t.held || time.Until(next) < 5*time.Second {
			return
		}
		if err := s.set(Form{Name: l.name, Start: start.Format(time.RFC3339Nano)}, "start"); err != nil {
			require.ErrorContains(s, err, "--force")
			return
		}
		s.agree(l, "gets another billing time", func(t *terms) { t.start = start })
	case 3:
		if t.paused || t.held || !s.chargedToday(l) && time.Since(t.start) < aDay && time.Since(t.start) > 0 {
			return
		}
		require.NoError(s, s.operate(Request{Action: Delete, Name: l.name}))
		s.note("%s is created again", l.name)
		s.produce(l)
	case 4: // Somebody believes that a run is missing. Without the source's old records, nothing could contradict them.
		if owed := l.owed(time.Now()); len(owed) > 0 && !s.forgets {
			_ = s.operate(Request{Action: Trigger, Name: l.name, For: oneOf(s, owed...).at.Format(time.RFC3339Nano)})
		}
	}
}

// deploy applies the shop's file of nightly jobs, and restarts the pods, which write every schedule again.
func (s *shop) deploy() {
	job := &Form{Name: oneOf(s, "job-a", "job-b"), Target: "shop", Cron: "@daily"}
	require.NoError(s, s.operate(Request{Action: Set, Forms: []*Form{job}, Prune: true, File: "jobs.yaml"}))
	if known := slices.DeleteFunc(slices.Clone(s.customers), func(l *ledger) bool { return l.current().deleted }); len(known) > 0 {
		s.produce(append(known, known...)...)
	}
}

func (s *shop) startScheduler() {
	if s.wire != nil {
		return
	}
	s.note("the scheduler starts")
	s.mayGap = s.mayGap || (!s.copied || s.compacted) && time.Since(s.committed) > 7*aDay
	s.copied = false
	s.wire = &wire{network: &s.network, writes: math.MaxInt}
	sources, err := setup.NewSources(s.config)
	require.NoError(s, err)
	closers := &lifecycle.Closers{}
	r, err := runner.New(s.config, s.cluster(s.wire), sources, time.Now, closers, zap.NewNop())
	require.NoError(s, err)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = r.Run(ctx, context.Background()) }) // After a crash it fails.
	s.stop = func() {
		cancel()
		running.Wait()
		_ = closers.Close(context.Background(), zap.NewNop())
	}
}

// stopScheduler ends the scheduler, by a crash within its next requests or cleanly, and takes what it has written.
func (s *shop) stopScheduler(crash bool) {
	if s.wire == nil {
		return
	}
	if crash {
		s.wire.breakAfter(s.rng.IntN(60))
	}
	pass(20 * time.Second)
	s.note("the scheduler ends, by a crash: %t", crash)
	if crash {
		s.wire.breakAfter(0)
	} else {
		s.copied, s.pauseAtRisk = true, false
	}
	s.stop()
	s.wire = nil
	pass(2 * time.Minute) // Its session and its transaction end.
	gaps := len(s.gaps)
	s.collect()
	if len(s.gaps) > gaps && !crash {
		s.makeUp()
	}
}

// makeUp sends the missing runs, as the report of a gap advises.
func (s *shop) makeUp() {
	for _, l := range s.customers {
		for _, c := range l.owed(s.committed) {
			if !s.inGap(c) || s.isCharged(l, c) {
				continue
			}
			err := s.operate(Request{Action: Trigger, Name: l.name, For: c.at.Format(time.RFC3339Nano)})
			if !s.compacted && !l.current().deleted {
				require.NoError(s, err)
			}
		}
	}
	s.collect()
}

func (s *shop) collect() {
	s.command(func(service *Service) {
		bounds, err := service.admin.Bounds(s.Context(), shopSource)
		require.NoError(s, err)
		require.NoError(s, service.read(s.Context(), shopSource, 0, max(s.read, bounds[0].Start), bounds[0].Stable, func(rec *delay.Record) {
			at, _ := delay.ScheduleTime(rec)
			due, _ := strconv.ParseInt(string(delay.Find(rec.Headers, delay.HeaderDeliverAt)), 10, 64)
			require.GreaterOrEqual(s, due, at.UnixMilli(), "early")
			amount, _ := strconv.Atoi(string(rec.Value))
			s.charged[string(rec.Key)] = append(s.charged[string(rec.Key)], charge{at: at, amount: amount})
		}))
		s.read = bounds[0].Stable

		info, _, err := service.oneTopic(s.Context(), shopTopic)
		require.NoError(s, err)
		t, err := service.load(s.Context(), info, nil, keepNone)
		require.NoError(s, err)
		p := t.partitions[0].progress
		if p != nil && p.Gap != nil && !slices.Contains(s.gaps, *p.Gap) {
			s.note("%s", strings.Join(t.warnings, "; "))
			require.True(s, s.mayGap, "a gap without a reason")
			require.Contains(s, strings.Join(t.warnings, ""), "may be missing")
			s.gaps = append(s.gaps, *p.Gap)
		}
		if p != nil && time.Since(time.UnixMilli(p.Time)) < time.Hour {
			s.mayGap, s.committed = false, time.UnixMilli(p.Time)
		}
	})
}

func (s *shop) loseCommit() {
	s.stopScheduler(s.rng.IntN(2) == 0)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker.ListenAddrs()...), kgo.Dialer(s.network.DialContext))
	require.NoError(s, err)
	defer client.Close()
	_, err = kadm.NewClient(client).DeleteGroups(s.Context(), s.config.ScheduleGroup())
	require.NoError(s, err)
	s.note("the commit is lost")
	s.mayGap = s.mayGap || !s.copied
}

// compact lets a week pass without a change first, because the embedded broker ignores min.compaction.lag.ms. Only a scheduler can
// save an operator's pause from it.
func (s *shop) compact() {
	up := s.rng.IntN(3) > 0 || s.pauseAtRisk
	for range 4 {
		if up {
			s.startScheduler()
		}
		s.stopScheduler(false)
		pass(43 * time.Hour)
	}
	s.broker.Compact()
	s.note("the log is compacted")
	s.compacted = true
}

// passTime moves on by hours or days. A running scheduler would take too long for that, so it is stopped, and often started again
// just before a renewal.
func (s *shop) passTime(l *ledger) {
	s.stopScheduler(s.rng.IntN(3) == 0)
	_, next := l.current().around(time.Now())
	pass(oneOf(s, s.between(time.Minute, 6*time.Hour), s.between(time.Hour, 3*aDay), min(time.Until(next)-15*time.Second, 5*aDay), 9*aDay/time.Duration(oneOf(s, 1, 9))))
	if s.forgets {
		s.broker.ApplyRetention()
	}
	if s.rng.IntN(4) > 0 {
		s.startScheduler()
	}
}

func (s *shop) step() {
	pass(s.between(0, 8*time.Second))
	if len(s.customers) == 0 || len(s.customers) < 8 && s.rng.IntN(8) == 0 {
		l := &ledger{name: fmt.Sprint("customer-", len(s.customers))}
		oneOf(s, s.signUp, s.signUp, s.importPaid)(l)
		s.customers = append(s.customers, l)
		return
	}
	l := oneOf(s, s.customers...)
	s.avoidRenewal(l)
	switch n := s.rng.IntN(100); {
	case n < 45:
		s.customerActs(l)
	case n < 70:
		s.operatorActs(l)
	case n < 77:
		s.deploy()
	case n < 97:
		s.passTime(l)
	case n < 99 && s.compacts:
		s.compact()
	case n == 99:
		s.loseCommit()
	}
}

func (s *shop) inGap(c charge) bool {
	return slices.ContainsFunc(s.gaps, func(g spec.Gap) bool {
		return max(c.at.UnixMilli(), c.known.UnixMilli()) > max(g.From, g.Stop) && c.at.UnixMilli() <= g.To
	})
}

func (s *shop) isCharged(l *ledger, c charge) bool {
	return slices.ContainsFunc(s.charged[l.name], func(got charge) bool { return got.at.Equal(c.at) })
}

// audit compares the charges with the ledgers. It returns how many were owed, and how many of them a gap excuses.
func (s *shop) audit(upTo time.Time) (owed, excused int) {
	for _, l := range s.customers {
		var want, got []string
		charges := l.owed(upTo)
		owed += len(charges)
		for i, c := range charges {
			if i > 0 && !c.known.After(c.at) && !l.signedUpAt(c.at) {
				require.GreaterOrEqual(s, c.at.Sub(charges[i-1].at), c.period/2, "%s is charged twice for the period of %v", l.name, c)
			}
			if s.inGap(c) && !s.isCharged(l, c) {
				excused++
				continue
			}
			want = append(want, charge{at: c.at.UTC(), amount: c.amount}.String())
		}
		for _, c := range s.charged[l.name] {
			if !c.at.After(upTo) {
				got = append(got, charge{at: c.at.UTC(), amount: c.amount}.String())
			}
		}
		slices.Sort(want)
		slices.Sort(got)
		if !s.config.ExactlyOnce() {
			got = slices.Compact(got)
		}
		require.Equal(s, want, got, l.name)
	}
	return owed, excused
}

func TestEachPeriodOfASubscriptionIsChargedOnce(t *testing.T) {
	metrics.NewMeter().Stop() // This starts a goroutine that would stop the simulated clock if sarama started it.
	for seed := range testseed.Range(t, 8) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { runShop(t, seed) })
		})
	}
}

func runShop(t *testing.T, seed uint64) {
	pass(time.Until(time.Date(2027, 1, 25, 9, 0, 0, 0, time.UTC)))
	s := &shop{T: t, rng: rand.New(rand.NewPCG(seed, 2)), config: config.Default(), charged: map[string][]charge{}, committed: time.Now()}
	var err error
	s.broker, err = fakecluster.New(kfake.NumBrokers(1), kfake.ListenFn(s.network.Listen),
		kfake.BrokerConfigs(map[string]string{"log.cleaner.backoff.ms": "999999999999"}))
	require.NoError(t, err)
	defer s.broker.Close()
	defer func() {
		if s.wire != nil {
			s.stop()
		}
		if t.Failed() {
			t.Log("\n" + strings.Join(s.diary, "\n"))
		}
	}()
	s.forgets, s.compacts = s.rng.IntN(3) == 0, s.rng.IntN(3) > 0
	retention := map[bool]string{false: "-1", true: "604800000"}[s.forgets]
	scheduleSettings := spec.TopicSettings()
	scheduleSettings["retention.ms"] = "-1"
	require.NoError(t, s.broker.CreateTopic(shopTopic, 1, scheduleSettings))
	require.NoError(t, s.broker.CreateTopic(shopSource, 1, map[string]string{"retention.ms": retention}))
	require.NoError(t, s.broker.CreateTopic(s.config.ProgressTopic(), 1, map[string]string{"cleanup.policy": "compact", "retention.ms": "-1"}))
	s.config.Kafka.Brokers = s.broker.ListenAddrs()
	s.config.Schedules.Topics = []string{shopTopic}
	s.config.Delivery = []string{"exactly-once", "at-least-once"}[seed%2]

	s.startScheduler()
	pass(20 * time.Second)
	for range 200 {
		s.step()
	}
	upTo := time.Now()
	s.stopScheduler(false)
	s.startScheduler()
	s.stopScheduler(false)
	owed, excused := s.audit(upTo)
	t.Logf("%d charges, of which %d are missing in %d gaps", owed, excused, len(s.gaps))
	require.Greater(t, owed, excused)
}
