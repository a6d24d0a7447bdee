package scheduler

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"delay-scheduler/bucket"
)

// The simulated process has a sidecar's budget, and reads about as fast as a real one on two processors.
const (
	costBudget       = 32 << 20
	recordsPerSecond = 600_000
	bytesPerSecond   = 400e6
	recordOverhead   = 70 // bytes of a record's key, headers and framing
	batchSize        = 16 << 10
	costTarget       = "0" // the first of the backlog's targets
	overdueFor       = time.Minute
)

// targetSpeeds are relative to the reader's speed.
var targetSpeeds = map[string]float64{"fast": 1, "third": 1.0 / 3, "slow": 1.0 / 20}

// costCase describes a backlog.
type costCase struct {
	size        int    // of a value
	budgets     int    // the size of the backlog
	cause       string // "outage", "first-start", "burst", "pause", or an outage with a rate "limit" or a "missing" target
	order       string // of the due times: "log" or "scattered"
	names       bool
	partitions  int
	targets     int
	roundTripMs int
	target      string // a key of targetSpeeds
	bystander   bool   // another target has timers in the same sources
}

type backlogCost struct {
	again float64 // bytes read beyond one read of the log / bytes of the backlog
	drain float64 // seconds from when the backlog may be sent until all of it is
	peak  float64 // memory charged / budget
	late  float64 // the most seconds by which a timer was late, including the time to read the backlog before it
}

func (c costCase) name() string {
	return fmt.Sprintf("%dB,%s,%s,names=%t,%dp,%dt,%dms,%s,bystander=%t",
		c.size, c.cause, c.order, c.names, c.partitions, c.targets, c.roundTripMs, c.target, c.bystander)
}

func (c costCase) recordBytes() int { return c.size + recordOverhead }

// readRate is in records a second, for all partitions together.
func (c costCase) readRate() float64 {
	return min(recordsPerSecond, bytesPerSecond/float64(c.recordBytes()))
}

func (c costCase) sendRate() float64 { return c.readRate() * targetSpeeds[c.target] }

func (c costCase) neighbour() neighbour {
	return neighbour{
		Budget: costBudget, Partitions: c.partitions, Targets: max(c.targets, 1), Size: c.size,
		Records:   c.budgets * costBudget / int(bucket.Cost(c.recordBytes())),
		Bandwidth: c.sendRate() * float64(c.size), RoundTrip: time.Duration(c.roundTripMs) * time.Millisecond, NamedBacklog: c.names,
	}
}

// costRun sends the backlog of a costCase.
type costRun struct {
	*isolationRun
	costCase

	random *rand.Rand
	broker *countingBroker
}

func newCostRun(m *isolationRun, c costCase) *costRun {
	r := &costRun{isolationRun: m, costCase: c, random: rand.New(rand.NewPCG(1, 2))}
	r.useBroker()
	return r
}

func (c costCase) measure(t *testing.T) (cost backlogCost) {
	t.Helper()
	withSources(t, c.neighbour(), func(_ *testing.T, m *isolationRun) {
		r := newCostRun(m, c)
		began := r.prepare()
		r.drain(began)
		if c.cause == "missing" { // The forwarder finds the new topic after a random backoff.
			began = m.backlogBegin
		}
		cost = backlogCost{
			again: r.recordsReadAgain() / float64(m.Records), drain: m.backlogEnd.Sub(began).Seconds(),
			peak: float64(m.peak) / costBudget, late: m.worstLateness().Seconds(),
		}
	})
	return cost
}

// recordsReadAgain includes the batches that a reader has dropped.
func (r *costRun) recordsReadAgain() float64 {
	records := r.broker.fetched / r.broker.recordBytes
	for _, topic := range r.sources {
		records += topic.streamed.Load() - topic.logEnd()
	}
	return float64(records)
}

func (r *costRun) useBroker() {
	perFetch := max(fetchedBytes/r.recordBytes(), 1)
	for _, topic := range r.sources {
		topic.fetchSize = min(perFetch, max(r.Records/r.partitions, 1))
		topic.fetchTime = r.RoundTrip + time.Duration(float64(topic.fetchSize*r.partitions)/r.readRate()*float64(time.Second))
		topic.watermarkTime = r.RoundTrip
	}
	r.broker = &countingBroker{
		logOf:       func(topic string, _ int32) countedLog { return r.logs[topic] },
		recordBytes: int64(r.recordBytes()), batchRecords: int64(max(batchSize/r.recordBytes(), 1)),
		roundTrip: r.RoundTrip, bandwidth: r.readRate() * float64(r.recordBytes()), passes: map[int32]int{},
	}
	r.recaller = r.broker
}

// prepare writes the backlog, and returns when its first record may be sent.
func (r *costRun) prepare() time.Time {
	const readTime = 10 * time.Second
	if r.cause != "first-start" {
		r.begin()
		r.after(3 * time.Second)
	}
	switch r.cause {
	case "burst":
		due := time.Now().Add(readTime)
		spread := map[string]time.Duration{"log": 0, "scattered": 100 * time.Millisecond}
		r.write(due, spread[r.order])
		r.after(time.Until(due))
	case "pause":
		r.pauseBacklog(true)
		r.write(time.Now().Add(-overdueFor), overdueFor)
		r.after(readTime)
		r.pauseBacklog(false)
	case "missing":
		r.producer.setMissing(costTarget)
		r.restartWithBacklog()
		r.watchMemory(readTime)
		r.producer.setMissing()
	case "limit":
		r.paused.set(costTarget, Limit{Rate: r.sendRate() / 2})
		r.restartWithBacklog()
	default:
		r.restartWithBacklog()
	}
	return time.Now()
}

func (r *costRun) restartWithBacklog() {
	r.end()
	r.write(time.Now().Add(-overdueFor), overdueFor)
	r.begin()
}

func (r *costRun) write(first time.Time, spread time.Duration) {
	for i := range r.Records {
		part := float64(i) / float64(r.Records)
		if r.order == "scattered" {
			part = r.random.Float64()
		}
		target := strconv.Itoa(i / r.partitions % r.Targets)
		r.put(i%r.partitions, target, r.size, first.Add(time.Duration(part*float64(spread))))
	}
}

func (r *costRun) drain(began time.Time) {
	for r.bystander && time.Since(began) < 3*time.Second {
		r.put(r.random.IntN(r.partitions), timersTarget, 100, time.Now().Add(100*time.Millisecond))
		r.after(timerInterval)
	}
	r.awaitSent()
}
