package kafka

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testkafka"
)

func TestWitnessTellsWhenTheGroupLastCommittedByTheBrokersClock(t *testing.T) {
	b := testkafka.Need(t)
	topic, client := testkafka.UniqueName(t), testkafka.Admin(t, b)
	b.CreateTopic(topic, 1, nil)
	// More groups than one, so that not all are in the partition that a wrong hash names.
	for _, group := range []string{topic, topic + "-é", topic + "-𝄞"} {
		w, err := NewWitness(Options{Brokers: b.Addrs()}, group)
		require.NoError(t, err)
		defer w.Close()
		var same kadm.Offsets
		same.Add(kadm.Offset{Topic: topic, At: 5, LeaderEpoch: -1})
		for range 3 {
			before := time.Now().Truncate(time.Millisecond)
			require.NoError(t, client.CommitAllOffsets(t.Context(), group, same))
			at, err := w.Stamped(t.Context())
			require.NoError(t, err)
			after := time.Now() // Others may have committed since, and have the same partition.
			require.False(t, at.Before(before) || at.After(after), "%v, committed and asked between %v and %v", at, before, after)
		}
	}
}

func TestWitnessSaysThatOtherBrokersDoNotTell(t *testing.T) {
	w, err := NewWitness(Options{Brokers: testkafka.Fake(t).Addrs()}, "g")
	require.NoError(t, err)
	defer w.Close()
	_, err = w.Stamped(t.Context())
	require.ErrorIs(t, err, errNoBrokerClock)
}
