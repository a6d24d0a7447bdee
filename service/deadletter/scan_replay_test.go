package deadletter

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// openBrokers lets a Scanner read the fake cluster from any offset.
type openBrokers struct{ *brokers }

func (b openBrokers) Topics(context.Context) ([]string, error) {
	return slices.Sorted(maps.Keys(b.letters)), nil
}

func (b openBrokers) fixed() *fixedTopics {
	f := &fixedTopics{logs: map[string][]*fixedLog{}}
	for topic, partitions := range b.letters {
		for p := range int32(len(partitions)) {
			f.logs[topic] = append(f.logs[topic], &fixedLog{records: partitions[p], end: int64(len(partitions[p]))})
		}
	}
	return f
}

// scanner returns a Scanner on the topics' current contents.
func (b openBrokers) scanner() *Scanner {
	f := b.fixed()
	return NewScanner(ScanOptions{Topics: []string{"*-dlq"}}, f, identified{f, b.brokers})
}

// identified is an OffsetLister that adds topic ids.
type identified struct {
	*fixedTopics
	of *brokers
}

func (c identified) Extents(ctx context.Context, topics []string, since time.Time) ([]Extent, error) {
	all, err := c.fixedTopics.Extents(ctx, topics, since)
	for i := range all {
		all[i].Log.TopicID = c.of.id
	}
	return all, err
}

// scans returns Operations that scan Kafka instead of using a store. Their fake process is killed at the given step.
func (w *replayEnv) scans(last int) (Operations, *fakeProcess) {
	m := &fakeProcess{last: last}
	o := Options{ReplayerOptions: ReplayerOptions{Batch: 3}}
	return NewScanOperations(o, openBrokers{w.brokers}.scanner(), w.brokers.as(m), zap.NewNop()), m
}

func TestRerunOfCrashedReplayWithoutDatabaseSendsEachOnce(t *testing.T) {
	again := Request{Again: true}
	for last := 1; ; last++ {
		survived := false
		synctest.Test(t, func(t *testing.T) {
			w := newReplayEnv()
			d, m := w.scans(last)
			_, _ = d.Replay(t.Context(), again, nil)
			survived = !m.dead
			d, _ = w.scans(0)
			rest, err := d.Replay(t.Context(), again, nil)
			require.NoError(t, err)
			require.Equal(t, rest.Selected, rest.Sent)
			w.requireArrivedOnce(t)

			w.brokers.addDeadLetters("b-dlq", 0, "b", 2)
			d, _ = w.scans(0)
			more, err := d.Replay(t.Context(), again, nil)
			require.NoError(t, err)
			require.Equal(t, int64(2), more.Sent)
			w.requireArrivedOnce(t)
		})
		if t.Failed() {
			t.Fatalf("after a death at step %d", last)
		}
		if survived {
			require.Greater(t, last, 10)
			return
		}
	}
}

func TestReplayWithoutIncidentStoreSendsOldestFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newReplayEnv()
		for n := range 7 {
			d, _ := w.scans(0)
			done, err := d.Replay(t.Context(), Request{Again: true, Max: 3}, nil)
			require.NoError(t, err)
			require.Equal(t, min(3, int64(20-3*n)), done.Sent)
			if n == 0 { // The first records of all partitions have the same age.
				require.Equal(t, []string{"a-dlq/0/0", "a-dlq/1/0"}, w.brokers.values("a"))
			}
		}
		w.requireArrivedOnce(t)
	})
}

func TestReplayWithoutDatabaseIsRefusedWithoutAgainFlag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := newReplayEnv().scans(0)
		_, err := d.Replay(t.Context(), Request{}, nil)
		require.ErrorIs(t, err, ErrRequest)
		require.ErrorContains(t, err, "--again")
		_, err = d.Resume(t.Context(), "x", false, nil)
		require.ErrorIs(t, err, ErrNoStore)
		plan, err := d.Plan(t.Context(), Request{Filter: Filter{Topics: []string{"a-dlq"}}})
		require.NoError(t, err)
		require.Equal(t, []Tally{{"a", 15}}, plan.Targets)
	})
}
