package pending

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

func TestCancelSkipsRecordsWrittenAfterPreview(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		f := newFixture(t, b, nil)
		f.produce(f.delayed("a", "a", time.Hour), f.delayed("b", "b", time.Hour), f.delayed("c", "old c", time.Hour))
		all, listed := Change{Action: Cancel, All: true}, Change{Action: Cancel, Positions: []delay.Position{f.at(0), f.at(3)}}
		for _, c := range []*Change{&all, &listed} {
			var err error
			c.Confirmed, err = ParseExtent(f.plan(*c).Extent().String())
			require.NoError(t, err)
		}
		elsewhere := f.delayed("d", "d", time.Hour)
		elsewhere.Partition = 0
		f.produce(f.delayed("c", "new c", time.Hour), elsewhere)
		require.Equal(t, map[int64]Outcome{0: Cancelled}, f.outcomes(listed))
		require.Equal(t, map[int64]Outcome{1: Cancelled}, f.outcomes(all))
		l, err := f.List(t.Context(), Query{}, nil)
		require.NoError(t, err)
		require.Len(t, l.Records, 2)
	})
}

func TestListingFailsIfItWouldReadMoreOffsetsThanAllowed(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.delayed("a", "a", time.Hour), f.delayed("b", "b", time.Hour))
	_, err := f.List(t.Context(), Query{MaxRead: 1}, nil)
	require.Equal(t, &TooLongError{Offsets: 2}, err)
	_, err = f.List(t.Context(), Query{MaxRead: 2}, nil)
	require.NoError(t, err)
}

func FuzzParseExtent(f *testing.F) {
	for _, seed := range []string{"", "0", "-1", "12,a/0/5:100,a/1/0:1", "1,a/1/0:1,a/0/0:1", "1,a:1", "1,:0", "1,a/0/0:9;NS9hLzAvMw", "1;"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		x, err := ParseExtent(text)
		if err != nil {
			require.ErrorAs(t, err, new(*InvalidError))
			return
		}
		require.Equal(t, text, x.String())
		for _, r := range x.ranges {
			p := &Partition{topic: r.from.Topic, number: r.from.Partition}
			require.Len(t, x.narrow([]*finder{{p: p}}, &Change{}), 1)
		}
	})
}
