package pending

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/offset/evidence"
	"delay-scheduler/scheduler"
)

// The test data has predicted commits, from the encoder of release 1.1.0.

// predictedCommits returns commits at offset 0 by name. They suit any topic, have the rules of modelSource, and have sent what was
// due at modelBase.
func predictedCommits(t *testing.T) (commits map[string]string) {
	text, err := os.ReadFile("testdata/predicted_commits.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &commits))
	return commits
}

// storedPartition is what a loopModel has left after runs without the progress topic.
type storedPartition struct {
	Name                          string
	Now                           int64
	Carry, Candidate, NamesPerKey bool
	Start, Committed              int64
	Metadata                      string
	Others                        []evidence.OtherCommit
	Records                       []struct {
		Timestamp  int64
		Key, Value string
		Headers    []string // names and values
	}
}

func storedPartitions(t *testing.T) (all []storedPartition) {
	file, err := os.Open("testdata/predicted_partitions.jsonl.gz")
	require.NoError(t, err)
	defer file.Close()
	text, err := gzip.NewReader(file)
	require.NoError(t, err)
	for lines := json.NewDecoder(text); lines.More(); {
		all = append(all, storedPartition{})
		require.NoError(t, lines.Decode(&all[len(all)-1]))
	}
	require.NotEmpty(t, all)
	return all
}

func (s *storedPartition) run(t *testing.T, name string, f func(*loopModel)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			m := &loopModel{loopCluster: &loopCluster{start: s.Start, end: s.Start}, t: t, r: rand.New(rand.NewPCG(uint64(s.Now), 3))}
			m.source = scheduler.Source{Rules: &delay.Rules{MaxDelay: time.Hour}, Carry: s.Carry, Candidate: s.Candidate, NamesPerKey: s.NamesPerKey}
			m.progress.latest = connection.Committed{Offset: s.Committed, Metadata: s.Metadata}
			if m.r.IntN(2) == 0 { // A scan then skips what the commit lists as complete.
				m.progress.latest.Epoch = loopEpoch
			}
			m.traces.Others = s.Others
			for _, r := range s.Records {
				var headers []delay.Header
				for pair := range slices.Chunk(r.Headers, 2) {
					headers = append(headers, header(pair[0], pair[1]))
				}
				m.append(append([]byte(nil), r.Key...), append([]byte(nil), r.Value...), headers...) // Empty stands for null.
				m.records[len(m.records)-1].Timestamp = r.Timestamp
			}
			m.sentWithin(time.Until(time.UnixMilli(s.Now)))
			f(m)
		})
	})
}

func TestScanAgreesWithThePartitionLoopOnPredictedCommits(t *testing.T) {
	for _, s := range storedPartitions(t) {
		s.run(t, s.Name, func(m *loopModel) { m.requireAgreement() })
		s.run(t, s.Name+", expired", func(m *loopModel) {
			m.expireCommit(func() bool { return m.r.IntN(2) == 0 })
			m.requireAgreement()
		})
	}
}

// convertBelow stops a scheduler that has read only up to an offset. It reports whether that has left a new commit, which is not
// exact yet.
func (m *loopModel) convertBelow(end int64) bool {
	before := m.progress.latest.Metadata
	m.unreadable = end
	m.runFor(3 * time.Second)
	m.unreadable = 0
	after, err := offset.Inspect(m.progress.latest.Metadata)
	require.NoError(m.t, err)
	return m.progress.latest.Metadata != before && KindOf(&after) == Predicted
}

func TestScanAgreesWithThePartitionLoopDuringConversion(t *testing.T) {
	all, mixed := storedPartitions(t), 0
	for i, s := range all {
		before, err := offset.Inspect(s.Metadata)
		require.NoError(t, err)
		from := max(before.Offset, s.Start) + 1
		cuts := rand.New(rand.NewPCG(uint64(i), 4)).Perm(int(max(before.Reached-from, 0)))
		for _, cut := range cuts[:min(len(cuts), 3)] {
			end := from + int64(cut)
			s.run(t, fmt.Sprint(s.Name, ", read below ", end), func(m *loopModel) {
				if cut%2 == 0 && cut > 0 { // Two owners in turn convert a part.
					m.convertBelow(from + int64(cut/2))
				}
				if cut%3 == 1 {
					m.changeRules()
				}
				mixed += int(one(m.convertBelow(end)))
				m.requireAgreement()
			})
		}
	}
	require.Greater(t, mixed, len(all))
}

func TestScanReadsPredictedCommitThatHasMovedToProgressTopic(t *testing.T) {
	const n = 3000
	commit := connection.Committed{Metadata: predictedCommits(t)["half of 3000 sent"], Epoch: loopEpoch}
	require.Greater(t, len(commit.Metadata), 512)
	for name, first := range map[string]int{"a record that was read is pending": 15, "none is": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := &loopModel{loopCluster: &loopCluster{source: modelSource, limit: 512}, t: t, r: rand.New(rand.NewPCG(1, 1))}
				m.progress.latest = commit
				m.sentWithin(time.Until(time.UnixMilli(modelBase)))
				m.timer(first)
				for range n - 1 {
					m.timer(0)
				}

				require.True(t, m.convertBelow(n/10))

				info, err := offset.Inspect(m.progress.latest.Metadata)
				require.NoError(t, err)
				require.True(t, info.Progress.Converting)
				free, _ := m.scan()
				require.InDelta(t, n*9/10/2, len(free), n/20)
				m.requireAgreement()
			})
		})
	}
}
