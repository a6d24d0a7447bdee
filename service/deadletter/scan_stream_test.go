package deadletter

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/offset"
)

// refetchedTopics serves a refetch of one range from fixedTopics.
type refetchedTopics struct{ *fixedTopics }

func (r refetchedTopics) Recall(topic string, partition int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	return r.Open(topic, partition, ranges[0].From)
}

func streamerOf(s *Scanner, topics *fixedTopics) Streamer {
	return NewScanOperations(Options{}, s, Cluster{Records: refetchedTopics{topics}}, zap.NewNop()).(Streamer)
}

func TestStreamGivesWhatListAndShowGiveInOnePass(t *testing.T) {
	for _, mask := range [][]string{nil, {tokenHeader}, {delay.HeaderLastErrorMsg}} {
		topics := outage(time.Now())
		topics.logs["tokens-dlq"] = []*fixedLog{{records: deadRecords("tokens-dlq", 0, 5), end: 5}}
		s := scanner(t, topics, func(o *ScanOptions) { o.Mask = mask })
		f := Filter{Classes: []string{"Timeout"}}
		var incidents []Incident
		require.NoError(t, streamerOf(s, topics).Stream(t.Context(), f, false, func(e DetailView) error {
			incidents = append(incidents, e.Incident)
			return nil
		}))
		var details []DetailView
		require.NoError(t, streamerOf(s, topics).Stream(t.Context(), f, true, func(e DetailView) error {
			details = append(details, e)
			return nil
		}))
		require.EqualValues(t, 2*5, topics.ended.Load(), "each pass opens each partition once")

		listed, err := s.List(t.Context(), f, Order{Most: 1000})
		require.NoError(t, err)
		require.Len(t, incidents, 65)
		require.ElementsMatch(t, listed.Incidents, incidents)
		require.Len(t, details, 65)
		for _, e := range details {
			shown, err := s.Show(t.Context(), e.Incident.Position)
			require.NoError(t, err)
			require.Equal(t, shown, e)
		}
	}
}

func TestStreamEndsAtItsCallersFirstError(t *testing.T) {
	topics := outage(time.Now())
	full := errors.New("the disk is full")
	calls := 0

	err := streamerOf(scanner(t, topics), topics).Stream(t.Context(), Filter{}, true, func(DetailView) error {
		calls++
		return full
	})

	require.Equal(t, full, err)
	require.Equal(t, 1, calls)
}
