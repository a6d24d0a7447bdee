package measure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/dev/load"
)

func TestMain(m *testing.M) {
	testkafka.Together(4)
	testleak.Main(testkafka.Suite(m))
}

// toy is a minimal scheduler that can be told to misbehave.
type toy struct {
	cluster connection.Options
	topics  Topics
	// copies returns how often a record is delivered. A correct scheduler delivers it once.
	copies func(number uint64) int
	// early is how long before its due time a record is delivered.
	early time.Duration
	// late returns how long after its due time a record is delivered, by record number.
	late func(number uint64) time.Duration

	mu     sync.Mutex // guards failed
	failed error
}

func (s *toy) start(ctx context.Context) (stop func() error, err error) {
	admin, err := kafkaadmin.New(s.cluster)
	if err != nil {
		return nil, err
	}
	bounds, err := admin.Bounds(ctx, s.topics.Source)
	admin.Close()
	if err != nil {
		return nil, err
	}
	fetcher, err := fetch.New(fetch.Options{Options: s.cluster}, zap.NewNop(), nil)
	if err != nil {
		return nil, err
	}
	sender, err := load.NewSender(produce.Options{Options: s.cluster})
	if err != nil {
		return nil, err
	}
	work, end := context.WithCancel(context.WithoutCancel(ctx))
	var wg sync.WaitGroup
	for partition := range bounds {
		wg.Go(func() { s.read(work, fetcher, sender, partition) })
	}
	return func() error {
		end()
		wg.Wait()
		fetcher.Close()
		return errors.Join(s.failed, sender.Close(cancelled()))
	}, nil
}

func (s *toy) read(ctx context.Context, fetcher *fetch.Fetcher, sender *load.Sender, partition int32) {
	stream := fetcher.Open(s.topics.Source, partition, 0)
	defer stream.Close()
	for {
		select {
		case batch := <-stream.Batches():
			for i := range batch.Records {
				if err := s.forward(ctx, sender, &batch.Records[i]); err != nil && ctx.Err() == nil {
					s.mu.Lock()
					s.failed = errors.Join(s.failed, err)
					s.mu.Unlock()
				}
			}
		case <-ctx.Done():
			return
		}
	}
}

func (s *toy) forward(ctx context.Context, sender *load.Sender, r *delay.Record) error {
	m, err := readMarker(r)
	if err != nil {
		return err
	}
	headers := map[string]string{}
	for _, h := range r.Headers {
		headers[string(h.Key)] = string(h.Value)
	}
	if headers[delay.HeaderDeliverAt] != strconv.FormatInt(m.due, 10) {
		return fmt.Errorf("the record asks for %s and is due at %d", headers[delay.HeaderDeliverAt], m.due)
	}
	at := time.UnixMilli(m.due).Add(time.Millisecond - s.early)
	if s.late != nil {
		at = at.Add(s.late(m.number))
	}
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	copies := 1
	if s.copies != nil && m.number < warmUp {
		copies = s.copies(m.number)
	}
	for range copies {
		out := delay.Outgoing{Key: r.Key, Value: r.Value, Headers: r.Headers}
		if err := sender.Send(ctx, headers[delay.HeaderTargetTopic], []delay.Outgoing{out}); err != nil {
			return err
		}
	}
	return nil
}

// small returns options for a benchmark of a second or two against the toy scheduler s. The timeouts are generous, for a
// busy machine.
func small(t *testing.T, b testkafka.Broker, s *toy) Options {
	s.cluster = connection.Options{Brokers: b.Addrs()}
	s.topics = NewTopics(testkafka.UniqueName(t), "-delay", 2, time.Now()) // Parallel tests can start in one millisecond.
	return Options{
		Cluster: s.cluster, Topics: s.topics, Partitions: 2, Replication: -1,
		Count: 300, Rate: 1000, Delays: Fixed(400 * time.Millisecond), ValueBytes: 100,
		Appear: 2 * time.Minute, Patience: 2 * time.Minute, Start: s.start,
		Memory: func(context.Context) (int64, error) { return 5 << 20, nil },
	}
}

// requireNoTopicsOf requires that a run has deleted all its topics.
func requireNoTopicsOf(t *testing.T, o Options) {
	t.Helper()
	admin, err := kafkaadmin.New(o.Cluster)
	require.NoError(t, err)
	defer admin.Close()
	require.Eventually(t, func() bool {
		all, err := admin.Topics(t.Context())
		require.NoError(t, err)
		for _, topic := range all {
			if slices.Contains(o.Topics.All(), topic.Name) {
				return false
			}
		}
		return true
	}, 2*time.Minute, 20*time.Millisecond)
}

func TestBenchmarkReportsFiguresThenDeletesItsTopics(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		o := small(t, b, &toy{})
		var phases []string
		o.Progress = func(p PhaseStatus) {
			if len(phases) == 0 || phases[len(phases)-1] != p.Phase {
				phases = append(phases, p.Phase)
			}
		}

		r, err := Run(t.Context(), t.Context(), o)

		require.NoError(t, err)
		require.Empty(t, r.Broken(), "%+v", r)
		require.Equal(t, []int{300, 300}, []int{r.Records, r.Forwarded})
		require.Positive(t, r.Accepted.PerSecond)
		require.LessOrEqual(t, r.Accepted.PerSecond, 1100.0, "faster than it was told to")
		require.Positive(t, r.Forwards.PerSecond)
		require.GreaterOrEqual(t, r.Copy.Records, 300)
		require.Positive(t, r.Copy.PerSecond)
		require.Equal(t, b.Real(), r.BrokerStamped)
		require.LessOrEqual(t, r.Late.P50, r.Late.P99)
		require.LessOrEqual(t, r.Late.P999, r.Late.Max)
		require.Equal(t, int64(5<<20), r.Memory.Most)
		require.NotEmpty(t, r.Seconds)
		require.Equal(t, "creating topics", phases[0])
		require.Equal(t, "removing topics", phases[len(phases)-1])
		requireNoTopicsOf(t, o)
	})
}

func TestBenchmarkDetectsLostDuplicateAndEarlyRecords(t *testing.T) {
	t.Parallel()
	b := testkafka.Fake(t)
	for name, c := range map[string]struct {
		toy   *toy
		count func(Result) int
	}{
		"lost": {&toy{copies: func(n uint64) int { return min(int(n)%100, 1) }}, func(r Result) int { return r.Lost }},
		"twice": {&toy{copies: func(n uint64) int {
			if n%100 == 0 {
				return 2
			}
			return 1
		}}, func(r Result) int { return r.Duplicates }},
		"early": {&toy{early: 300 * time.Millisecond}, func(r Result) int { return min(r.Early, 3) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := small(t, b, c.toy)
			o.Patience = 10 * time.Second // the run waits this long for the lost record
			r, err := Run(t.Context(), t.Context(), o)
			require.NoError(t, err)
			require.Equal(t, 3, c.count(r), "%+v", r)
			require.NotEmpty(t, r.Broken())
		})
	}
}

// A duplicate can make the number of delivered records look complete while another record is still missing.
func TestBenchmarkWaitsForLateRecordDespiteDuplicate(t *testing.T) {
	t.Parallel()
	s := &toy{
		copies: func(n uint64) int { return 1 + int(max(n, 1)-n) },
		late: func(n uint64) time.Duration {
			if n == 299 {
				return quietFor + time.Second
			}
			return 0
		},
	}
	o := small(t, testkafka.Fake(t), s)

	r, err := Run(t.Context(), t.Context(), o)

	require.NoError(t, err)
	require.Equal(t, []string{"1 twice"}, r.Broken(), "%+v", r)
}

func TestBenchmarkFailsIfNoSchedulerRuns(t *testing.T) {
	t.Parallel()
	o := small(t, testkafka.Fake(t), &toy{})
	o.Start, o.Appear = nil, 300*time.Millisecond

	_, err := Run(t.Context(), t.Context(), o)

	require.ErrorIs(t, err, ErrNobody)
	requireNoTopicsOf(t, o)
}

func TestInterruptedBenchmarkDeletesItsTopics(t *testing.T) {
	t.Parallel()
	o := small(t, testkafka.Fake(t), &toy{})
	o.Delays = Fixed(time.Hour)
	ctx, cancel := context.WithCancel(t.Context())
	o.Progress = func(p PhaseStatus) {
		if strings.HasPrefix(p.Phase, "until") {
			cancel()
		}
	}

	_, err := Run(ctx, t.Context(), o)

	require.ErrorIs(t, err, context.Canceled)
	require.NotErrorIs(t, err, ErrLeft)
	requireNoTopicsOf(t, o)
}

func TestAbortedBenchmarkCleanupNamesUndeletedTopics(t *testing.T) {
	o := small(t, testkafka.Fake(t), &toy{})
	o.Start = func(context.Context) (func() error, error) { return nil, errors.New("no scheduler today") }
	hurry, skip := context.WithCancel(t.Context())
	skip()

	_, err := Run(t.Context(), hurry, o)

	require.ErrorContains(t, err, "no scheduler today")
	require.ErrorIs(t, err, ErrLeft)
	for _, name := range o.Topics.All() {
		require.ErrorContains(t, err, "delete "+name+" by hand")
	}
}

func TestBenchmarkReportsErrorFromStoppingScheduler(t *testing.T) {
	o := small(t, testkafka.Fake(t), &toy{})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	errStop := errors.New("the scheduler crashed")
	o.Start = func(context.Context) (func() error, error) {
		cancel()
		return func() error { return errStop }, nil
	}

	_, err := Run(ctx, t.Context(), o)

	require.ErrorIs(t, err, errStop)
	require.ErrorIs(t, err, context.Canceled)
}

func TestBenchmarkFailsOnExistingTopicAndDoesNotDeleteIt(t *testing.T) {
	b := testkafka.Fake(t)
	o := small(t, b, &toy{})
	b.CreateTopic(o.Topics.Targets[1], 1, nil)

	_, err := Run(t.Context(), t.Context(), o)

	require.ErrorIs(t, err, kafkaadmin.ErrTopicExists)
	admin, err := kafkaadmin.New(o.Cluster)
	require.NoError(t, err)
	defer admin.Close()
	_, err = admin.Bounds(t.Context(), o.Topics.Targets[1])
	require.NoError(t, err)
	_, err = admin.Bounds(t.Context(), o.Topics.Targets[0])
	require.ErrorIs(t, err, connection.ErrUnknownTopic)
}

func TestBenchmarkOptionsSetRateCountAndDurationOfLoad(t *testing.T) {
	o := Options{Duration: 200 * time.Millisecond}
	require.Equal(t, load.Plan{Count: math.MaxInt, Duration: o.Duration}, o.plan())
	require.Zero(t, o.Planned())
	require.Equal(t, load.Plan{Count: 450, Rate: 1000}, (&Options{Rate: 1000, Count: 450}).plan())
}
