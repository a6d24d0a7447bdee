package pending

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/service/cluster/setup"
)

// memoryProgress is an in-memory progress topic, with the group's latest commit.
type memoryProgress struct {
	values [][]byte
	latest connection.Committed
	fail   func(context.Context) error

	mu           sync.Mutex // guards the counts
	opens, reads int
}

func (m *memoryProgress) AppendProgress(_ context.Context, _ string, _ int32, _, value []byte) (offset.Address, error) {
	m.values = append(m.values, value)
	return offset.Address{Offset: int64(len(m.values) - 1)}, nil
}

func (m *memoryProgress) ReadProgress(ctx context.Context, at offset.Address) ([]byte, error) {
	m.mu.Lock()
	m.reads++
	m.mu.Unlock()
	switch {
	case m.fail != nil:
		return nil, m.fail(ctx)
	case at.Offset >= int64(len(m.values)):
		return nil, offset.ErrProgressGone
	}
	return m.values[at.Offset], nil
}

func (m *memoryProgress) Close() {}

func (m *memoryProgress) DescribeGroup(context.Context, string) (kafkaadmin.GroupState, error) {
	return kafkaadmin.GroupState{}, nil
}

func (m *memoryProgress) LastCommitted(context.Context, string, ...string) (map[string]map[int32]connection.Committed, error) {
	return map[string]map[int32]connection.Committed{modelTopic: {0: m.latest}}, nil
}

func (m *memoryProgress) Bounds(context.Context, string) (map[int32]kafkaadmin.Bounds, error) {
	return map[int32]kafkaadmin.Bounds{0: {End: 200, Stable: 200}}, nil
}

func (m *memoryProgress) loader(cache *Cache) Loader {
	return Loader{admin: m, cache: cache, lookups: func() []evidence.Lookup { return nil }, open: func() (setup.ProgressReadCloser, error) {
		m.opens++
		return m, nil
	}}
}

// commitExactly returns a commit that lists the tracker's completed offsets exactly. If inTopic is true, the latest of
// them go into a record of the progress topic rather than into the commit.
func commitExactly(t testing.TB, tracker *offset.Tracker, log offset.ProgressLog, inTopic bool) connection.Committed {
	t.Helper()
	const limit = 4096
	j := tracker.Journal()
	require.Nil(t, j.NextWrite(limit, 0, time.Hour))
	if inTopic {
		if w := j.WriteNow(limit, 0); w != nil {
			require.NoError(t, w.Run(t.Context(), log, modelTopic, 0))
			j.Finish(w)
		}
	}
	e, fits := j.Encode(limit, nil, modelBase)
	require.True(t, fits)
	return connection.Committed{Offset: e.Offset, Metadata: e.Metadata}
}

// hundredRead returns a tracker that has read 100 records.
func hundredRead() *offset.Tracker {
	tracker := offset.New(offset.Options{TopicID: modelID, Fingerprint: modelSource.Fingerprint})
	for at := range int64(100) {
		tracker.Read(at, modelBase, 7, false)
	}
	return tracker
}

// complete marks each offset as complete, with one commit and progress record each. It returns a Partition for the last commit.
func (m *memoryProgress) complete(t *testing.T, tracker *offset.Tracker, offsets ...int64) *Partition {
	for _, at := range offsets {
		tracker.Cancel(at)
		m.latest = commitExactly(t, tracker, m, true)
	}
	return NewPartition(modelSource, kafkaadmin.TopicInfo{Name: modelTopic, ID: modelID}, 0, kafkaadmin.Bounds{End: 100, Stable: 100}, m.latest, time.Now())
}

// load loads the partitions, and returns how many progress records it read.
func (m *memoryProgress) load(t *testing.T, cache *Cache, partitions ...*Partition) int {
	m.reads = 0
	m.loader(cache).Load(t.Context(), partitions)
	return m.reads
}

func TestLoaderReadsOnlyUncachedProgressRecords(t *testing.T) {
	m, cache, tracker := &memoryProgress{}, &Cache{}, hundredRead()
	m.latest = commitExactly(t, tracker, m, false)
	m.load(t, cache, m.complete(t, tracker))
	require.Zero(t, m.opens)
	require.Equal(t, 3, m.load(t, cache, m.complete(t, tracker, 1, 3, 5)))

	p := m.complete(t, tracker, 7)

	require.Equal(t, 1, m.load(t, cache, p))
	require.EqualValues(t, 4, p.Skippable())
}

func TestCacheReloadsRecreatedProgressTopic(t *testing.T) {
	m, cache := &memoryProgress{}, &Cache{}
	m.load(t, cache, m.complete(t, hundredRead(), 1, 3, 5))
	m.values = nil
	p := m.complete(t, hundredRead(), 2, 4)

	m.load(t, cache, p)

	require.NoError(t, p.Unreadable())
	require.EqualValues(t, 2, p.Skippable())
}

func TestProgressCacheStaysWithinSizeLimit(t *testing.T) {
	cache, value := &Cache{}, make([]byte, offset.MaxProgressRecord)
	for at := range int64(200) {
		cache.put(offset.Address{Offset: at / 2}, value)
	}
	require.Len(t, cache.values, cacheBytes/len(value)-1)
	require.Equal(t, len(cache.values)*(len(value)+cacheOverhead), cache.bytes)
}

func TestLoaderUsesNewerCommitIfProgressRecordsWereDeleted(t *testing.T) {
	m := &memoryProgress{}
	superseded, gone := m.complete(t, hundredRead(), 1, 3, 5), m.complete(t, nil)
	m.values = nil
	m.load(t, nil, gone)
	require.ErrorIs(t, gone.Unreadable(), offset.ErrProgressGone)
	m.complete(t, hundredRead(), 2)

	m.load(t, nil, superseded)

	require.NoError(t, superseded.Unreadable())
	require.EqualValues(t, 1, superseded.Skippable())
	require.EqualValues(t, 200, superseded.end)
}

func TestPartitionsWithSameProgressTopicErrorShareOneWarning(t *testing.T) {
	m, snap := &memoryProgress{}, &snapshot{}
	m.complete(t, hundredRead(), 1)
	for n := range 50 {
		p := m.complete(t, nil)
		p.unreadable = fmt.Errorf("offset %d: %w", n, []error{offset.ErrProgressGone, connection.ErrForbidden}[n%2])
		snap.partitions = append(snap.partitions, p)
	}

	notes := snap.describe().Notes

	require.Len(t, notes, 2)
	require.Contains(t, notes[1], "and 24 more: it is unknown which records were sent: offset 1: ")
}

func TestHungProgressTopicCostsOneTimeoutForAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &memoryProgress{}
		partitions := []*Partition{m.complete(t, hundredRead(), 1)}
		for range 100 {
			partitions = append(partitions, m.complete(t, nil))
		}
		m.fail = func(ctx context.Context) error {
			<-ctx.Done()
			return context.Cause(ctx)
		}
		began := time.Now()

		m.load(t, nil, partitions...)

		require.Equal(t, progressTimeout, time.Since(began))
		for _, p := range partitions {
			require.ErrorContains(t, p.Unreadable(), "no answer within 10s")
		}
	})
}
