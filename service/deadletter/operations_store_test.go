package deadletter

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter/internal/refetch"
)

func TestDeadLettersFetchedTogetherComeInRequestedOrder(t *testing.T) {
	w := newReplayEnv()
	w.brokers.starts["a-dlq"] = 2
	d := &storeOperations{cluster: w.brokers.as(&fakeProcess{})}
	var all []Incident
	for topic, partitions := range w.brokers.letters {
		for partition, records := range partitions {
			for i := range records {
				all = append(all, NewIncident(Log{TopicID: w.brokers.id, Topic: topic, Partition: partition}, &records[i]))
			}
		}
	}
	slices.Reverse(all) // newest first, as in a listing

	var shown []DetailView
	take := func(e DetailView) error {
		shown = append(shown, e)
		return nil
	}
	require.NoError(t, d.ShowEach(t.Context(), all, take))
	require.Len(t, shown, 20)
	for i, e := range shown {
		at := all[i].Position
		require.Equal(t, at, e.Incident.Position)
		if at.Topic == "a-dlq" && at.Offset < 2 {
			require.Equal(t, refetch.WhyExpired, e.Gone)
			continue
		}
		require.Equal(t, at.String(), e.Value.Text)
		require.Empty(t, e.Gone)
	}

	all[0].TopicID[0]++ // as if the topic had been recreated since
	shown = nil
	require.NoError(t, d.ShowEach(t.Context(), all[:2], take))
	require.Equal(t, refetch.WhyRecreated, shown[0].Gone)
	require.Empty(t, shown[1].Gone)
}
