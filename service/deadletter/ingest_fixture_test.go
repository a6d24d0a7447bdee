package deadletter

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// ingestEnv fakes single-partition topics, an incident store and a consumer group. Tests may change it at any time.
type ingestEnv struct {
	t      *testing.T
	masked bool // the readers hide tokenHeader

	mu      sync.Mutex // guards what follows
	logs    map[string]*fakeLog
	changed chan struct{} // closed and replaced when a log changes
	opened  []int64       // the offsets at which streams were opened
	told    map[string]int64
	news    []News

	store *fakeIngestStore
}

// fakeLog is a fake partition that generates its records as they are read.
type fakeLog struct {
	id         offset.TopicID
	start, end int64
	err        error // the fetch error to return
}

func newIngestEnv(t *testing.T) *ingestEnv {
	return &ingestEnv{t: t, logs: map[string]*fakeLog{}, changed: make(chan struct{}), told: map[string]int64{}, store: newFakeIntake()}
}

// set creates or recreates a topic with the given offset range.
func (m *ingestEnv) set(topic string, id byte, start, end int64) {
	m.change(func() { m.logs[topic] = &fakeLog{id: offset.TopicID{id}, start: start, end: end} })
}

func (m *ingestEnv) change(how func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	how()
	close(m.changed)
	m.changed = make(chan struct{})
}

func (m *ingestEnv) open(o ReaderOptions) *Reader {
	m.t.Helper()
	if m.masked {
		o.Mask = []string{tokenHeader}
	}
	o.Cluster = func(context.Context) (string, error) { return "cluster", nil }
	r, err := NewReader(o, m, m.store, func(news []News) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.news = append(m.news, news...)
	}, m.logger(), nil)
	require.NoError(m.t, err)
	return r
}

func (m *ingestEnv) logger() *zap.Logger { return zaptest.NewLogger(m.t) }

// assign assigns every partition to a reader.
func (m *ingestEnv) assign(r *Reader) {
	r.Quiesce(m.t.Context())
	m.mu.Lock()
	var claims []kafkaio.Claim
	for _, topic := range slices.Sorted(maps.Keys(m.logs)) {
		claims = append(claims, kafkaio.Claim{Topic: topic, TopicID: m.logs[topic].id, Committed: -1})
	}
	m.mu.Unlock()
	r.Assign(m, claims)
}

// Commit implements kafkaio.Session.
func (m *ingestEnv) Commit(commits []kafkaio.Commit) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range commits {
		m.told[c.Topic] = c.Offset
		c.Done(nil)
	}
}

// ID implements kafkaio.Session.
func (m *ingestEnv) ID() string { return "session" }

// Resume implements Logs. It does not check for a truncation.
func (m *ingestEnv) Resume(topic string, partition int32, id offset.TopicID, from int64, _ offset.Position) kafkaio.Stream {
	return m.OpenLog(topic, partition, id, from)
}

// OpenLog implements Logs.
func (m *ingestEnv) OpenLog(topic string, _ int32, id offset.TopicID, from int64) kafkaio.Stream {
	s := &fakeStream{batches: make(chan kafkaio.Batch), quit: make(chan struct{})}
	m.mu.Lock()
	m.opened = append(m.opened, from)
	m.mu.Unlock()
	go s.feed(m, topic, id, from)
	return s
}

type fakeStream struct {
	batches chan kafkaio.Batch
	quit    chan struct{}
	once    sync.Once
}

// Batches implements kafkaio.Stream.
func (s *fakeStream) Batches() <-chan kafkaio.Batch { return s.batches }

// Close implements kafkaio.Stream.
func (s *fakeStream) Close() { s.once.Do(func() { close(s.quit) }) }

// fetchRecords is the most records in a fetch. A reader must split so many into several pages.
const fetchRecords = pageRecords * 5 / 2

func (s *fakeStream) feed(m *ingestEnv, topic string, id offset.TopicID, next int64) {
	for told := int64(-1); ; {
		m.mu.Lock()
		log, changed := *m.logs[topic], m.changed
		m.mu.Unlock()
		b := kafkaio.Batch{LogStart: log.start, LogEnd: log.end, Next: next}
		switch {
		case log.id != id:
			b.Err = fmt.Errorf("another topic of that name")
		case log.err != nil:
			b.Err = log.err
		case next > log.end:
			b.Truncated, b.Next = true, log.end
		case next < log.start:
			if next >= 0 {
				b.Lost = log.start - next
			}
			b.Next = log.start
		default:
			b.Next = min(next+fetchRecords, log.end)
			b.Records = deadRecords(topic, next, b.Next)
		}
		if b.Next == next && b.Err == nil && told == log.end {
			changed, b.Err = m.await(changed, s.quit), nil
			if changed == nil {
				return
			}
			continue
		}
		told = log.end
		select {
		case s.batches <- b:
			next = b.Next
		case <-s.quit:
			return
		}
		if b.Err != nil && m.await(changed, s.quit) == nil {
			return
		}
	}
}

// await waits until a log changes. It returns nil if the stream was closed.
func (m *ingestEnv) await(changed, quit chan struct{}) chan struct{} {
	select {
	case <-changed:
		return changed
	case <-quit:
		return nil
	}
}

const tokenHeader = "voucher" // not a name that the built-in mask hides

func tokenOf(key string) string { return "secret" + key }

func errorOf(key, token string) string { return "order " + key + " has " + token }

// deadRecords generates dead letters whose key is their offset. Each has its own error, which quotes its key and its token.
func deadRecords(topic string, from, below int64) []delay.Record {
	records := make([]delay.Record, 0, below-from)
	for at := from; at < below; at++ {
		key := strconv.FormatInt(at, 10)
		records = append(records, delay.Record{
			Topic: topic, Offset: at, Timestamp: time.Now().UnixMilli(), Key: []byte(key), Value: []byte("{}"),
			Headers: []delay.Header{
				{Key: []byte("dlq-reason"), Value: []byte(delay.ReasonMaxRetryExceeded)},
				{Key: []byte("last-error-class"), Value: []byte("Timeout")},
				{Key: []byte("last-error-msg"), Value: []byte(errorOf(key, tokenOf(key)))},
				{Key: []byte(tokenHeader), Value: []byte(tokenOf(key))},
			},
		})
	}
	return records
}

// fakeIngestStore is an in-memory store that enforces the contract of IngestStore.
type fakeIngestStore struct {
	mu      sync.Mutex // guards what follows
	next    map[Log]int64
	stored  map[Log][]storedIncident // in order of arrival
	adds    [][]Page                 // the pages of each Add call, without their incidents
	refuse  func([]Page) error
	takes   time.Duration
	expired []int // the counts that the next Expire calls return
}

// storedIncident is what the fake store keeps of an incident.
type storedIncident struct {
	offset       int64
	key, message string
}

func newFakeIntake() *fakeIngestStore {
	return &fakeIngestStore{next: map[Log]int64{}, stored: map[Log][]storedIncident{}}
}

func (f *fakeIngestStore) set(how func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	how()
}

// Next implements IngestStore.
func (f *fakeIngestStore) Next(_ context.Context, log Log) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refuse != nil {
		if err := f.refuse(nil); err != nil {
			return 0, err
		}
	}
	return f.position(log), nil
}

// Reached implements IngestStore. The fake keeps no epochs.
func (f *fakeIngestStore) Reached(ctx context.Context, log Log) (offset.Position, error) {
	next, err := f.Next(ctx, log)
	return offset.Position{Next: next}, err
}

func (f *fakeIngestStore) position(log Log) int64 {
	if at, ok := f.next[log]; ok {
		return at
	}
	return -1
}

// Add implements IngestStore.
func (f *fakeIngestStore) Add(ctx context.Context, pages []Page) ([]News, error) {
	f.mu.Lock()
	takes := f.takes
	f.mu.Unlock()
	if takes > 0 && !wait.Sleep(ctx, takes) {
		return nil, ctx.Err()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.refuse != nil {
		if err := f.refuse(pages); err != nil {
			return nil, err
		}
	}
	for _, p := range pages {
		if f.position(p.Log) != p.From {
			return nil, ErrMoved
		}
	}
	var added int64
	for i, p := range pages {
		f.next[p.Log] = p.Next
		if p.Next < p.From {
			f.stored[p.Log] = slices.DeleteFunc(f.stored[p.Log], func(in storedIncident) bool { return in.offset >= p.Next })
		}
		for _, in := range p.Incidents {
			f.stored[p.Log] = append(f.stored[p.Log], storedIncident{in.Position.Offset, string(in.Key), in.Message})
		}
		added += int64(len(p.Incidents))
		pages[i].Incidents = nil
	}
	f.adds = append(f.adds, pages)
	return []News{{Added: added}}, nil
}

// Expire implements IngestStore.
func (f *fakeIngestStore) Expire(_ context.Context, _ time.Time, most int) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.expired) == 0 {
		return 0, nil
	}
	n := min(f.expired[0], most)
	if f.expired[0] -= n; f.expired[0] == 0 {
		f.expired = f.expired[1:]
	}
	return n, nil
}

// has asserts that the store has exactly one incident for each offset in [from, below), with the key and the error of that record.
func (m *ingestEnv) has(topic string, id byte, from, below int64) {
	m.t.Helper()
	m.store.mu.Lock()
	defer m.store.mu.Unlock()
	log := Log{Cluster: "cluster", TopicID: offset.TopicID{id}, Topic: topic}
	require.Equal(m.t, below, m.store.next[log], topic)
	require.Len(m.t, m.store.stored[log], int(below-from), topic)
	for i, got := range m.store.stored[log] {
		at := from + int64(i)
		key := strconv.FormatInt(at, 10)
		token := tokenOf(key)
		if m.masked {
			token = "***"
		}
		require.Equal(m.t, storedIncident{at, key, errorOf(key, token)}, got, topic)
	}
}

func withIngestEnv(t *testing.T, test func(t *testing.T, m *ingestEnv)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newIngestEnv(t)) })
}

// after advances the fake clock, and waits until all goroutines are blocked.
func after(d time.Duration) {
	time.Sleep(d) //nolint:forbidigo // the time of a bubble passes at once
	synctest.Wait()
}

func counted(t *testing.T, c prometheus.Counter) float64 {
	t.Helper()
	var m dto.Metric
	require.NoError(t, c.Write(&m))
	return m.GetCounter().GetValue()
}
