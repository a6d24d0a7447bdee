package targets

import (
	"context"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/tenant"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/state"
)

const (
	flood = 1e6
	// warmUp is long enough for a new group to begin sending, if the limit's window is at most 2 s.
	warmUp = 4 * time.Second
)

var epoch = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func limitOf(t *testing.T, text string) config.TargetLimit {
	r, err := notation.ParseRate(text, time.Second)
	require.NoError(t, err)
	return config.TargetLimit{Topics: []string{"slow*"}, Rate: r.Count, Per: r.Per}
}

// simulation runs real Limiters and reporters against a simulated clock, consumer group and state topic.
type simulation struct {
	t      *testing.T
	r      *rand.Rand
	config *config.Config
	step   time.Duration
	now    time.Duration

	topic     bool          // the state topic exists
	latency   time.Duration // the longest time that a write or a read takes
	produce   time.Duration // the longest time from a record's hand-over to its outcome
	log       []state.Entry
	compacted int // a new reader starts at this index of log

	partitions int  // 0: one for each member
	unassigned bool // no member gets a partition

	seats     []string
	owners    []string
	processes []*process
	sent      []batch // the target's log
}

type batch struct {
	at     time.Duration
	n      int
	target string
	tenant *turn // nil for a lane's records
}

type process struct {
	s        *simulation
	name, id string // name is empty for a guest
	reporter reporter
	lanes    []*lane
	rounds   []*round

	seats, owners        []string      // the group as this process knows it
	noticesAt, knowsAt   time.Duration // when it notices the last change of the group, and learns the new members
	stalledUntil         time.Duration
	blockedUntil         time.Duration // the broker appends none of the process's records and reports before this time
	inFlight, answered   []batch       // the first have the time at which they are appended
	cannotWrite          bool
	omitsRole            bool // it reports no role while the group has no owners
	writesOneRecord      bool // the further records of a report fail
	position             int
	readAt               time.Duration
	writing              []state.Entry // the parts of one report
	writtenAt            time.Duration
	reportedAt, reportAt time.Duration
}

type lane struct {
	target   string
	pace     scheduler.Pace
	arrivals float64 // records that become due each second
	refuses  bool    // the forwarder accepts nothing
	waiting  float64
	askAt    time.Duration
	sent     int
}

func newSimulation(t *testing.T, seed uint64, rate string, topic bool) *simulation {
	c := config.Default()
	c.Targets.Limits = []config.TargetLimit{limitOf(t, rate)}
	return &simulation{t: t, r: rand.New(rand.NewPCG(seed, 1)), config: c, step: minRetry, topic: topic, latency: 15 * time.Millisecond}
}

func (s *simulation) upTo(d time.Duration) time.Duration { return time.Duration(s.r.Int64N(int64(d))) }

// start starts a process with one lane for each arrival rate. It joins the group, unless its name is empty or is there already.
func (s *simulation) start(name string, arrivals ...float64) *process {
	p := &process{s: s, name: name, id: name + "-" + strconv.Itoa(s.r.Int())}
	m := NewMember(s.config, connection.Options{}, nil, p, zap.NewNop())
	sources, err := setup.NewSources(s.config)
	require.NoError(s.t, err)
	m.UseSources(sources)
	skew := s.upTo(minSlot / 4)
	m.Limiter.process, m.Limiter.wall = p.id, func() time.Time { return epoch.Add(s.now + skew) }
	m.Limiter.boot = func() time.Duration { return s.now }
	m.Limiter.pauses.Store(&state.Pauses{})
	p.reporter = reporter{Member: m, write: p.write, now: func() time.Duration { return s.now }}
	for p.position = s.compacted; p.position < len(s.log); p.position++ {
		p.receive(false)
	}
	for _, rate := range arrivals {
		p.addLane("slow", rate)
	}
	if name != "" && !slices.Contains(s.seats, name) {
		s.rebalance(append(slices.Clone(s.seats), name))
	}
	s.processes = append(s.processes, p)
	return p
}

func (p *process) addLane(target string, arrivals float64) {
	p.lanes = append(p.lanes, &lane{target: target, pace: p.reporter.Limiter.Pace(target), arrivals: arrivals, askAt: p.s.now + p.s.upTo(maxRetry)})
}

func (s *simulation) rebalance(seats []string) {
	slices.Sort(seats)
	s.seats = seats
	s.owners = slices.DeleteFunc(slices.Clone(s.owners), func(name string) bool { return !slices.Contains(seats, name) })
	for _, name := range seats {
		vacant := s.partitions == 0 || len(s.owners) < s.partitions
		if vacant && !s.unassigned && !slices.Contains(s.owners, name) {
			s.owners = append(s.owners, name)
		}
	}
	slices.Sort(s.owners)
	for _, p := range s.processes {
		if p.noticesAt <= s.now {
			p.noticesAt = s.now + s.upTo(100*time.Millisecond)
		}
		p.knowsAt = p.noticesAt + s.upTo(100*time.Millisecond)
	}
}

// kill ends a process, which stays in the group until leave.
func (s *simulation) kill(p *process) {
	s.processes = slices.DeleteFunc(s.processes, func(other *process) bool { return other == p })
}

func (s *simulation) leave(name string) {
	s.rebalance(slices.DeleteFunc(slices.Clone(s.seats), func(other string) bool { return other == name }))
}

func (p *process) MemberID() string { return p.id }

func (p *process) Seats() ([]string, []string, int, bool) {
	if p.s.now >= p.knowsAt {
		p.seats = p.s.seats
		p.owners = p.s.owners
	}
	return p.seats, p.owners, slices.Index(p.seats, p.name), p.s.now >= p.knowsAt || p.s.now < p.noticesAt && p.seats != nil
}

func (p *process) write(_ context.Context, e state.Entry) (int64, error) {
	if p.cannotWrite || p.writesOneRecord && p.writing != nil {
		return 0, io.EOF
	}
	if p.omitsRole && len(p.owners) == 0 && e.Report.Limits != nil {
		e.Report.Limits.Role = ""
	}
	e.Timestamp = epoch.Add(p.s.now).UnixMilli()
	p.writing, p.writtenAt = append(p.writing, e), p.s.now+p.s.upTo(p.s.latency)
	return 0, nil
}

func (p *process) receive(live bool) {
	e := p.s.log[p.position]
	report := *e.Report
	if e.Report = &report; report.Limits != nil {
		limits := *report.Limits
		report.Limits, limits.Claims = &limits, maps.Clone(limits.Claims)
	}
	p.reporter.Limiter.receive(e, live, p.s.now)
}

func (s *simulation) run(d time.Duration) {
	for end := s.now + d; s.now < end; s.now += s.step {
		for _, p := range s.processes {
			if s.now >= p.blockedUntil {
				p.appendWrites()
			}
			for _, l := range p.lanes {
				l.waiting += l.arrivals * s.step.Seconds()
			}
			if s.now >= p.stalledUntil {
				p.turn()
			}
		}
	}
}

// appendWrites appends the process's report and records that have reached the broker.
func (p *process) appendWrites() {
	s := p.s
	if p.writing != nil && s.now >= p.writtenAt {
		for _, e := range p.writing {
			e.Offset = int64(len(s.log))
			s.log = append(s.log, e)
		}
		p.writing = nil
	}
	p.inFlight = slices.DeleteFunc(p.inFlight, func(b batch) bool {
		if s.now >= b.at {
			s.sent, p.answered = append(s.sent, batch{s.now, b.n, b.target, b.tenant}), append(p.answered, b)
		}
		return s.now >= b.at
	})
}

func (p *process) turn() {
	s := p.s
	p.Seats() // A member learns of its partitions without the Limiter.
	standby := s.partitions > 0 && p.name != "" && !slices.Contains(p.owners, p.name)
	for _, l := range p.lanes { // first, so that a process that has stalled sends before it has caught up
		due := l.waiting >= 1 && s.now >= l.askAt
		if due && !standby {
			l.ask(p)
		}
	}
	for _, r := range p.rounds {
		if !standby {
			r.serve(p)
		}
	}
	if s.now >= p.blockedUntil && s.produce == 0 {
		p.appendWrites()
	}
	for _, b := range p.answered {
		p.reporter.Limiter.Meter(b.target).End(b.n, true)
		if b.tenant != nil {
			b.tenant.pace.Done(b.n, true, s.now)
		}
	}
	p.answered = p.answered[:0]
	readAt := p.readAt
	if p.reporter.Limiter.quiet {
		readAt += 2 * quietReadGap
	}
	if s.now >= readAt {
		for p.readAt = s.now + s.upTo(s.latency); p.position < len(s.log); p.position++ {
			p.receive(true)
		}
	}
	wake := p.reporter.Limiter.wake
	if p.writing == nil && s.now >= p.reportedAt+reportGap && (s.now >= p.reportAt || len(wake) > 0) {
		select {
		case <-wake:
		default:
		}
		p.reporter.reading, p.reportedAt, p.reportAt = s.topic, s.now, s.now+pollInterval
		if p.reporter.turn(s.t.Context()) {
			p.reportAt = s.now + reportInterval
		}
	}
}

func (l *lane) ask(p *process) {
	s, n := p.s, int(min(l.waiting, 4096))
	may, _, again := l.pace.Take(n, int(l.waiting), s.now)
	if may < n {
		l.askAt = again
	}
	switch {
	case may == 0:
	case l.refuses:
		l.pace.Sent(0, s.now)
		l.askAt = s.now + maxRetry
	default:
		p.reporter.Limiter.Meter(l.target).Begin(may)
		l.pace.Sent(may, s.now)
		l.waiting, l.sent = l.waiting-float64(may), l.sent+may
		p.inFlight = append(p.inFlight, batch{s.now + s.upTo(s.produce+1), may, l.target, nil})
	}
}

// since returns how many records the group has sent from a time on.
func (s *simulation) since(from time.Duration) (n int) {
	for _, h := range s.sent[sort.Search(len(s.sent), func(i int) bool { return s.sent[i].at >= from }):] {
		n += h.n
	}
	return n
}

// measure runs for a time, and returns how many records the group and each lane have sent in it.
func (s *simulation) measure(d time.Duration) int {
	from := s.now
	for _, p := range s.processes {
		for _, l := range p.lanes {
			l.sent = 0
		}
	}
	s.run(d)
	s.requireCeiling()
	return s.since(from)
}

func (s *simulation) requireCeiling() {
	byTarget := map[string][]batch{}
	for _, h := range s.sent {
		byTarget[h.target] = append(byTarget[h.target], h)
		if h.tenant != nil {
			name := tenant.Join("slow", h.tenant.id)
			byTarget[name] = append(byTarget[name], h)
		}
	}
	for target, sent := range byTarget {
		limit, n, first := s.config.Targets.Limits[max(s.config.Targets.LimitFor(target), 0)], 0, 0
		for _, h := range sent {
			for n += h.n; sent[first].at < h.at-limit.Period(); first++ {
				n -= sent[first].n
			}
			if n > limit.Rate {
				require.Failf(s.t, "the limit is exceeded", "%d records for %s from %v to %v under a limit of %v", n, target, sent[first].at, h.at, limit)
			}
		}
	}
}

// group starts a member with one lane for each arrival rate. The records begin to arrive when the group has warmed up.
func (s *simulation) group(arrivals ...float64) {
	for i := range arrivals {
		s.start(strconv.Itoa(i), 0)
	}
	s.run(warmUp)
	for i, p := range s.processes {
		p.lanes[0].arrivals = arrivals[i]
	}
}
