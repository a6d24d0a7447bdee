package offset

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testseed"
)

// longNamedLog is a progress topic with the longest possible name.
type longNamedLog struct{ *memoryLog }

func (l longNamedLog) AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (Address, error) {
	at, err := l.memoryLog.AppendProgress(ctx, source, partition, key, value)
	at.Topic = strings.Repeat("p", maxTopicName)
	return at, err
}

func completedOffsets(s *Set) []span {
	return slices.Collect(s.exact.pending.gaps(s.Offset, s.exact.end))
}

// withoutLists returns all of a loaded set but for where its completed offsets are stored.
func withoutLists(s *Set) Set {
	rest, x := *s, *s.exact
	x.chain, x.last, x.tail, x.pending = chain{}, link{}, nil, nil
	rest.exact = &x
	return rest
}

// The model continues from each relinked commit, with only the new topic.
func TestRelinkedCommitRestoresTheSameSet(t *testing.T) {
	relinked := 0
	for seed := range testseed.Range(t, 6) {
		r := rand.New(rand.NewPCG(seed, 52))
		m := &journalModel{t: t, r: r, limit: MinProgressLimit << r.IntN(4), tr: New(Options{}), due: map[int64]int64{}, completed: map[int64]bool{}}
		m.expired = map[int64]bool{}
		var previous *Set
		for range 30 {
			for range 5 {
				m.read(r.IntN(200))
				m.work()
			}
			m.commit, m.saved = commitExactly(t, m.tr, &m.log, m.limit), maps.Clone(m.completed)
			old := load(t, m.commit, &m.log)
			if previous != nil {
				require.Contains(t, []Order{Ahead, Same}, old.Compare(previous), "seed %d", seed)
			}
			previous = old
			if old.exact == nil || old.exact.chain.records == 0 {
				continue
			}
			m.log = memoryLog{}
			var err error
			m.commit, err = old.Relink(t.Context(), &m.log, "a-delay", 0, m.limit, m.now)
			require.NoError(t, err)
			require.LessOrEqual(t, len(m.commit.Metadata), m.limit)
			copied := load(t, m.commit, &m.log)
			require.Equal(t, withoutLists(old), withoutLists(copied), "seed %d", seed)
			require.Equal(t, Same, copied.Compare(old))
			m.restart()
			relinked++
		}
	}
	require.Greater(t, relinked, 20)
}

func TestRelinkKeepsHoldVerdictsAndReadings(t *testing.T) {
	for _, predictable := range []bool{true, false} {
		tr, log := partlyDone(300_000, 2), new(memoryLog)
		tr.SetHold(&Hold{From: 2, Below: 2000, Due: 5})
		s := load(t, commitExactly(t, tr, log, 4096), log)
		s.Nonce, s.Floor, s.receipts = 77, 900, []Receipt{{899, "\x01"}}
		s.judgedAll, s.copies = true, verdicts{judged: 800, rejected: []span{{700, 705}}, requestEnd: 801}
		s.readings = Readings{writer: currentWriter, perKey: true, pinnedEnd: 50, changes: []int64{20}, nullsFrom: 10, nullsEnd: 30}
		s.exact.predictable = predictable
		committed, fits := s.encodeExact(4096, 1500)
		require.True(t, fits)
		old, other := load(t, committed, log), new(memoryLog)

		enc, err := old.Relink(t.Context(), other, "a-delay", 0, 4096, time.Hour.Milliseconds())
		require.NoError(t, err)
		require.Greater(t, len(other.values), 1)
		copied := load(t, enc, other)
		require.Equal(t, withoutLists(old), withoutLists(copied))
		require.Equal(t, completedOffsets(old), completedOffsets(copied))
		require.Equal(t, 3, Version(enc.Metadata))
	}
}

func TestRelinkKeepsToTheLimit(t *testing.T) {
	tr, log := partlyDone(20_000, 2), new(memoryLog)
	for at := int64(20_000); at < 24_000; at++ { // Overdue pending records, which the commit's fallback must list.
		tr.Read(at, 1000, 7, false)
		tr.Due(at, 1000)
		if at%7%3 == 0 {
			tr.Complete(at, 1000)
		}
	}
	committed := commitExactly(t, tr, log, 4096)
	require.Nil(t, asFallback(t, committed).Hold)
	old, other := load(t, committed, log), longNamedLog{new(memoryLog)}

	enc, err := old.Relink(t.Context(), other, "a-delay", 0, len(committed.Metadata), 1500)
	require.NoError(t, err)
	require.LessOrEqual(t, len(enc.Metadata), len(committed.Metadata))
	copied := load(t, enc, other.memoryLog)
	require.Equal(t, Same, copied.Compare(old))
	require.Nil(t, copied.Hold)
	require.Equal(t, Kept, asFallback(t, enc).Hold.Fate(20_001, 1000))

	_, err = old.Relink(t.Context(), other, "a-delay", 0, 256, 1500)
	require.ErrorIs(t, err, ErrNoRoom)
}

func TestRelinkFailsWithTheProgressTopic(t *testing.T) {
	log, broken := new(memoryLog), &memoryLog{err: errors.New("no acknowledgement")}
	old := load(t, commitExactly(t, partlyDone(20_000, 2), log, 4096), log)
	_, err := old.Relink(t.Context(), broken, "a-delay", 0, 4096, 0)
	require.ErrorIs(t, err, broken.err)
}
