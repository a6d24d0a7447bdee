package deadletter

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

func TestReaderStoresEachDeadLetterOnce(t *testing.T) {
	for name, masked := range map[string]bool{"without a mask": false, "with a mask": true} {
		t.Run(name, func(t *testing.T) {
			withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
				m.masked = masked
				m.set("a-dlq", 1, 0, 3000)
				m.set("b-dlq", 2, 10, 20) // Records that were deleted before the first read do not count as lost.
				m.set("c-dlq", 3, 0, 0)
				r := m.open(ReaderOptions{})
				defer r.Stop()
				m.assign(r)
				after(2 * time.Second)
				m.has("a-dlq", 1, 0, 3000)
				m.has("b-dlq", 2, 10, 20)
				m.change(func() { require.Equal(t, map[string]int64{"a-dlq": 3000, "b-dlq": 20, "c-dlq": 0}, m.told) })
				require.Zero(t, counted(t, r.metrics.lost))
				require.Equal(t, 3010.0, counted(t, r.metrics.incidents.WithLabelValues("a-dlq", "MAX_RETRY_EXCEEDED", "Timeout"))+
					counted(t, r.metrics.incidents.WithLabelValues("b-dlq", "MAX_RETRY_EXCEEDED", "Timeout")))

				m.change(func() { m.logs["c-dlq"].end = 7 })
				after(time.Second)
				m.has("c-dlq", 3, 0, 7)
				m.change(func() { require.NotEmpty(t, m.news) })
				require.Empty(t, r.Degradations())
			})
		})
	}
}

func TestDLQReaderResumesAtDatabaseOffsetNotKafkaCommit(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 100)
		m.store.next[Log{Cluster: "cluster", TopicID: offset.TopicID{1}, Topic: "a-dlq"}] = 60
		r := m.open(ReaderOptions{})
		defer r.Stop()
		r.Assign(m, []kafkaio.Claim{{Topic: "a-dlq", TopicID: offset.TopicID{1}, Committed: 90}})
		after(2 * time.Second)
		m.has("a-dlq", 1, 60, 100)
		m.change(func() { require.Equal(t, []int64{60}, m.opened) })
	})
}

func TestIngestBatchesManyPartitionsIntoOneStoreWrite(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.store.takes = time.Second
		for i := range 20 {
			m.set(fmt.Sprintf("%d-dlq", i), byte(i+1), 0, 1000)
		}
		r := m.open(ReaderOptions{})
		defer r.Stop()
		m.assign(r)
		after(time.Minute)
		for i := range 20 {
			m.has(fmt.Sprintf("%d-dlq", i), byte(i+1), 0, 1000)
		}
		m.store.mu.Lock()
		defer m.store.mu.Unlock()
		require.Less(t, len(m.store.adds), 6, "it took all that had come")
		for _, pages := range m.store.adds {
			seen := map[Log]bool{}
			for _, p := range pages {
				require.False(t, seen[p.Log], "a position moves once in a transaction")
				seen[p.Log] = true
			}
		}
	})
}

func TestStoreOutageLosesNoDeadLetter(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 50_000)
		r := m.open(ReaderOptions{Memory: 1 << 20})
		defer r.Stop()
		m.assign(r)
		asked := 0
		m.store.set(func() {
			m.store.refuse = func([]Page) error {
				asked++
				return fmt.Errorf("%w: the disk is full", ErrUnavailable)
			}
		})
		after(time.Hour)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedStore, Detail: "the incident store is not available: the disk is full: dead letters wait in their topics until it is back"}}, r.Degradations())
		m.store.set(func() { require.Less(t, asked, 1000, "it pauses") })

		m.store.set(func() { m.store.refuse = nil })
		after(time.Minute)
		m.has("a-dlq", 1, 0, 50_000)
		require.Empty(t, r.Degradations())
	})
}

// Two processes that both believe they own a partition still store each incident once.
func TestTwoReadersStoreNoDuplicates(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 20_000)
		m.set("b-dlq", 2, 0, 20_000)
		m.store.takes = 10 * time.Millisecond
		one, other := m.open(ReaderOptions{Memory: 1 << 20}), m.open(ReaderOptions{Memory: 1 << 20})
		defer one.Stop()
		defer other.Stop()
		m.assign(one)
		m.assign(other)
		after(10 * time.Minute)
		m.has("a-dlq", 1, 0, 20_000)
		m.has("b-dlq", 2, 0, 20_000)
		require.Empty(t, one.Degradations())
		require.Empty(t, other.Degradations())
	})
}

func TestRejectedStoreWriteBlocksOnlyItsPartition(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("bad-dlq", 1, 0, 10)
		m.set("good-dlq", 2, 0, 10)
		m.store.refuse = func(pages []Page) error {
			for _, p := range pages {
				if p.Log.Topic == "bad-dlq" {
					return errors.New("a text that no database takes")
				}
			}
			return nil
		}
		r := m.open(ReaderOptions{})
		defer r.Stop()
		m.assign(r)
		after(time.Minute)
		m.has("good-dlq", 2, 0, 10)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedUnread, Subject: "bad-dlq/0", Detail: "store dead letters: a text that no database takes"}}, r.Degradations())
		m.store.set(func() { m.store.refuse = nil })
		after(time.Minute)
		m.has("bad-dlq", 1, 0, 10)
		require.Empty(t, r.Degradations())
	})
}

func TestDeadLettersDeletedBeforeIngestRaiseLostMetric(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 100)
		r := m.open(ReaderOptions{})
		defer r.Stop()
		m.assign(r)
		after(time.Second)
		r.Release(t.Context())
		m.set("a-dlq", 1, 130, 200)
		m.assign(r)
		after(time.Second)
		require.Equal(t, 30.0, counted(t, r.metrics.lost))
		m.change(func() { m.logs["a-dlq"].err = kafkaio.ErrGone })
		after(time.Second)
		require.Equal(t, 30.0, counted(t, r.metrics.lost), "all of it was read")
		require.Empty(t, r.Degradations(), "who deletes a topic knows")
	})
}

// The topic is recreated during a store outage. The records already read from the old topic are kept.
func TestIncidentsReadBeforeDLQTopicWasRecreatedAreSaved(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 5000)
		m.store.refuse = func(pages []Page) error {
			if pages == nil {
				return nil
			}
			return ErrUnavailable
		}
		r := m.open(ReaderOptions{Memory: 1 << 20})
		defer r.Stop()
		m.assign(r)
		after(time.Second)
		m.set("a-dlq", 2, 0, 10)
		after(time.Second)
		m.assign(r)
		m.store.set(func() { m.store.refuse = nil })
		after(time.Minute)
		m.has("a-dlq", 2, 0, 10)
		lost := int64(counted(t, r.metrics.lost))
		require.NotZero(t, lost)
		m.has("a-dlq", 1, 0, 5000-lost)
	})
}

func TestDLQReaderCountsTruncatedRecordsAsLostAndReadsOn(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 100)
		r := m.open(ReaderOptions{})
		defer r.Stop()
		m.assign(r)
		after(time.Second)
		r.Release(t.Context())
		m.set("a-dlq", 1, 0, 80)
		m.assign(r)
		after(time.Second)
		require.Equal(t, 20.0, counted(t, r.metrics.lost))
		m.change(func() { require.EqualValues(t, 80, m.told["a-dlq"]) })
		m.change(func() { m.logs["a-dlq"].end = 150 })
		after(time.Second)
		m.has("a-dlq", 1, 0, 150)
	})
}

func TestStoppingDLQReaderSavesBufferedIncidentsAndCommits(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.set("a-dlq", 1, 0, 1000)
		m.store.takes = 300 * time.Millisecond
		r := m.open(ReaderOptions{})
		defer r.Stop()
		m.assign(r)
		after(100 * time.Millisecond)
		r.Drain(t.Context())
		m.change(func() { require.EqualValues(t, 1000, m.told["a-dlq"]) })
		m.assign(r)
		m.change(func() { m.logs["a-dlq"].end = 2000 })
		after(time.Minute)
		m.has("a-dlq", 1, 0, 1000) // A draining reader ignores new assignments.
	})
}

func TestIncidentsPastRetentionAreDeletedInBatches(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		m.store.expired = []int{2500, 10}
		r := m.open(ReaderOptions{Retention: time.Hour})
		defer r.Stop()
		after(expireInterval + time.Second)
		m.store.set(func() { require.Equal(t, []int{10}, m.store.expired) })
		after(expireInterval)
		m.store.set(func() { require.Empty(t, m.store.expired) })
	})
}

// gaugeStore is a fake store that answers only the queries behind the Prometheus gauges.
type gaugeStore struct {
	away    atomic.Bool
	groups  []Group
	oldest  time.Time
	replays []Replay
}

func (s *gaugeStore) Groups(context.Context, Filter, []GroupState) ([]Group, error) {
	if s.away.Load() {
		return nil, ErrUnavailable
	}
	return s.groups, nil
}

func (s *gaugeStore) OldestOpen(context.Context) (time.Time, error) { return s.oldest, nil }

func (s *gaugeStore) Replays(context.Context, int) ([]Replay, error) { return s.replays, nil }

func TestIngestIsDegradedWhenStoreQueryForMetricsFails(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		began := time.Now()
		gauges := &gaugeStore{
			groups: make([]Group, 2),
			oldest: began.Add(-time.Hour),
			replays: []Replay{
				{Began: began.Add(-time.Hour), Sent: 10, Skipped: 2, DiedAgain: 3},
				{Began: began.Add(-2 * time.Hour), Sent: 5, Left: 7},
				{Began: began.Add(-25 * time.Hour), Sent: 1000},
			},
		}
		r := m.open(ReaderOptions{Gauges: gauges})
		defer r.Stop()
		after(time.Second)
		require.Equal(t, &openGroups{count: 2, oldest: began.Add(-time.Hour)}, r.metrics.open.Load())
		require.Equal(t, &replayTotals{sent: 15, skipped: 2, left: 7, diedAgain: 3}, r.metrics.replayed.Load())
		require.Empty(t, r.Degradations())
		gauges.away.Store(true)
		after(gaugeInterval)
		require.Len(t, r.Degradations(), 1)
	})
}

func TestMetricLabelValuesAreLimitedInNumberAndLength(t *testing.T) {
	l := labels{limit: 3}
	require.Equal(t, "a", l.of("a"))
	require.Equal(t, "b", l.of("b\xff"))
	require.Len(t, l.of(string(make([]byte, 5000))), maxLabelLength)
	require.Equal(t, "other", l.of("d"))
	require.Equal(t, "a", l.of("a"))
}

func TestDLQReaderMetricsPassPedanticPrometheusRegistry(t *testing.T) {
	withIngestEnv(t, func(t *testing.T, m *ingestEnv) {
		reg := prometheus.NewPedanticRegistry()
		m.set("a-dlq", 1, 0, 10)
		r, err := NewReader(ReaderOptions{
			Cluster: func(context.Context) (string, error) { return "cluster", nil },
			Gauges:  &gaugeStore{},
		}, m, m.store, func([]News) {}, m.logger(), reg)
		require.NoError(t, err)
		defer r.Stop()
		m.assign(r)
		after(time.Second)
		families, err := reg.Gather()
		require.NoError(t, err)
		require.Len(t, families, 6)
	})
}

func TestReadersStartAndStopSafelyUnderStress(t *testing.T) {
	m := newIngestEnv(t)
	m.set("a-dlq", 1, 0, 10_000)
	var running sync.WaitGroup
	for range 10 {
		running.Go(func() {
			for i := range 50 {
				r := m.open(ReaderOptions{Retention: time.Hour})
				if i%5 > 0 {
					m.assign(r)
				}
				if i%5 > 1 {
					r.Release(t.Context())
				}
				if i%5 > 2 {
					r.Drain(t.Context())
				}
				r.Stop()
				r.Stop()
			}
		})
	}
	running.Wait()
}

func TestIngestMemoryIsBounded(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: run make test-integration")
	}
	const million = 1_000_000
	m := newIngestEnv(t)
	m.set("a-dlq", 1, 0, million)
	done := make(chan struct{})
	count := &countingStore{fakeIngestStore: m.store, most: million, done: done}
	r, err := NewReader(ReaderOptions{Cluster: func(context.Context) (string, error) { return "cluster", nil }},
		m, count, func([]News) {}, m.logger(), nil)
	require.NoError(t, err)
	defer r.Stop()
	m.assign(r)
	<-done
	t.Logf("at most %d MiB were in use, %d incidents in a transaction", count.heap>>20, count.largest)
	require.Less(t, count.heap, uint64(100<<20))
}

// countingStore is a store that only counts incidents.
type countingStore struct {
	*fakeIngestStore
	seen, most int64
	adds       int
	largest    int
	heap       uint64
	done       chan struct{}
}

// Add implements IngestStore.
func (c *countingStore) Add(_ context.Context, pages []Page) ([]News, error) {
	for _, p := range pages {
		c.seen += int64(len(p.Incidents))
		c.largest = max(c.largest, len(p.Incidents))
	}
	if c.adds++; c.adds%10 == 0 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		c.heap = max(c.heap, stats.HeapInuse)
	}
	if c.seen == c.most {
		close(c.done)
	}
	return nil, nil
}
