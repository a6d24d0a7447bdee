package pending

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler"
)

// loopCluster is the Kafka of a real scheduler with one partition. The log changes only while no scheduler runs, and is fetched
// in one batch, so that nothing is sent before all of it is read.
type loopCluster struct {
	source     scheduler.Source
	records    []delay.Record
	start, end int64
	unreadable int64 // if positive, no fetch gets the records from this offset on
	limit      int   // commit.metadata_limit, if positive
	traces     evidence.Facts
	progress   memoryProgress

	mu     sync.Mutex // guards sent, sentAt and progress.latest
	sent   []int64
	sentAt map[int64]time.Time // by the latest scheduler
}

var loopEpoch = offset.EpochOf(1)

func (c *loopCluster) Resume(_ string, _ int32, _ offset.TopicID, from int64, _ offset.Position) kafkaio.Stream {
	next := max(cmp.Or(c.unreadable, c.end), min(from, c.end))
	records := slices.DeleteFunc(slices.Clone(c.records), func(r delay.Record) bool { return r.Offset < from || r.Offset >= next })
	s := make(memoryStream, 1)
	s <- kafkaio.Batch{Records: records, From: from, Next: next, LogStart: c.start, LogEnd: c.end, Reached: offset.Position{Next: next, Epoch: loopEpoch}}
	return s
}

func (c *loopCluster) ResumeSparse(topic string, partition int32, id offset.TopicID, from int64, reached offset.Position, _ func(int64) int64) kafkaio.Stream {
	return c.Resume(topic, partition, id, from, reached)
}

func (c *loopCluster) Recall(string, int32, offset.TopicID, []kafkaio.Range) kafkaio.Stream {
	panic("the budget has room for every payload")
}

func (c *loopCluster) HighWatermark(context.Context, string, int32, offset.TopicID) (int64, error) {
	return c.end, nil
}

func (c *loopCluster) ID() string { return "1" }

func (c *loopCluster) Commit(commits []kafkaio.Commit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, commit := range commits {
		c.progress.latest = connection.Committed{Offset: commit.Offset, Metadata: commit.Metadata, Epoch: commit.Epoch}
		commit.Done(nil)
	}
}

func (c *loopCluster) Continue(context.Context) error { return nil }

func (c *loopCluster) AddTo(f *evidence.Facts, _ evidence.Partition, _ error) {
	f.Traces = c.traces.Traces
	f.KeptFor = c.traces.KeptFor
}

func (c *loopCluster) lookups() []evidence.Lookup {
	return []evidence.Lookup{{
		Name:   "traces",
		Needed: func(evidence.Partition) bool { return true },
		Begin:  func([]evidence.Partition) evidence.Search { return c },
	}}
}

func (c *loopCluster) startScheduler(t *testing.T) *scheduler.Scheduler {
	began := time.Now().Add(-time.Hour)
	c.sentAt = map[int64]time.Time{}
	s, err := scheduler.New(scheduler.Options{
		CommitInterval: time.Second, SessionTimeout: time.Minute, RebalanceTimeout: time.Minute, MetadataLimit: cmp.Or(c.limit, 4096), Lookups: c.lookups(),
		Source: func(string) scheduler.Source { return c.source },
	}, scheduler.Parts{
		Log: c, Recaller: c, Outlet: loopOutlet{c}, Budget: bucket.NewBudget(64 << 20), Progress: &c.progress,
		Clock: scheduler.NewClock(time.Now, func() time.Duration { return time.Since(began) }, time.Minute, scheduler.JumpHold),
	}, zap.NewNop(), prometheus.NewRegistry())
	require.NoError(t, err)
	t.Cleanup(s.Stop)
	commit := c.progress.latest
	s.Quiesce(t.Context())
	s.Assign(c, []kafkaio.Claim{{Topic: modelTopic, TopicID: modelID, Committed: commit.Offset, Metadata: commit.Metadata, Epoch: loopEpoch}})
	return s
}

// sentWithin lets fake time pass, and returns the offsets that were sent since the last call.
func (c *loopCluster) sentWithin(d time.Duration) []int64 {
	time.Sleep(d) //nolint:forbidigo // synctest time passes at once
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	sent := c.sent
	c.sent = nil
	slices.Sort(sent)
	return sent
}

type loopOutlet struct{ c *loopCluster }

func (o loopOutlet) Open(string, int32, *delay.Rules) scheduler.Port {
	return &loopPort{c: o.c, ready: make(chan struct{}, 1)}
}

// loopPort delivers every record at once.
type loopPort struct {
	scheduler.Port // nil: only exactly-once calls the other methods

	c       *loopCluster
	ready   chan struct{}
	entries []bucket.Entry
}

func (p *loopPort) SendDeadLetters(entries []bucket.Entry) int {
	p.c.mu.Lock()
	defer p.c.mu.Unlock()
	for _, e := range entries {
		p.c.sent = append(p.c.sent, e.Offset)
		p.c.sentAt[e.Offset] = time.Now()
	}
	p.entries = append(p.entries, entries...)
	select {
	case p.ready <- struct{}{}:
	default:
	}
	return len(entries)
}

func (p *loopPort) Drain(report func(bucket.Entry, delay.Outcome)) {
	entries := p.entries
	p.entries = nil
	for _, e := range entries {
		report(e, delay.Sent)
	}
}

func (p *loopPort) EachInFlight(report func(int64)) {
	for _, e := range p.entries {
		report(e.Offset)
	}
}

func (*loopPort) EachSendTime(func(int64)) {}

func (p *loopPort) Send(_ string, e []bucket.Entry) int { return p.SendDeadLetters(e) }
func (p *loopPort) SendPart(_ string, _ delay.Part, e []bucket.Entry) int {
	return p.SendDeadLetters(e)
}
func (p *loopPort) Apart(string) []delay.Part { return nil }
func (p *loopPort) Parked(string) bool        { return false }
func (p *loopPort) StopWaiting(string)        {}
func (p *loopPort) Expect(string)             {}
func (p *loopPort) Ready() <-chan struct{}    { return p.ready }
func (p *loopPort) InFlight() int             { return len(p.entries) }
func (p *loopPort) Held() int                 { return 0 }
func (p *loopPort) SetLease(time.Duration)    {}
func (p *loopPort) Withdraw()                 {}
func (p *loopPort) Resume()                   {}
func (p *loopPort) Abandon()                  {}
func (p *loopPort) Close()                    {}
