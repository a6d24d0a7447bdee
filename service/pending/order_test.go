package pending

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// scrambled produces n named records whose due times are not in offset order. It returns their names, soonest first.
func (f *fixture) scrambled(n, size int) (names []string) {
	records, at := make([]*kgo.Record, n), time.Now().Add(time.Hour)
	for i := range records {
		place := i * 7 % n
		due := strconv.FormatInt(at.Add(time.Duration(place)*time.Second).UnixMilli(), 10)
		records[i] = f.delayed(strconv.Itoa(place), strings.Repeat("x", size), 0, delay.HeaderDeliverAt, due)
		names = append(names, strconv.Itoa(i))
	}
	f.produce(records...)
	return names
}

func namesOf(records []Record) (names []string) {
	for _, r := range records {
		names = append(names, r.Name)
	}
	return names
}

func (f *fixture) listed(filter Filter) []string {
	l, err := f.List(f.t.Context(), Query{Filter: filter, Limit: MaxLimit}, nil)
	require.NoError(f.t, err)
	return namesOf(l.Records)
}

func TestRescheduledRecordsKeepTheOrderShownInPreview(t *testing.T) {
	for name, tc := range map[string]struct{ capacity, size int }{
		"one batch":      {DefaultCapacity, 1},
		"several passes": {12, 1},
		"large values":   {DefaultCapacity, loadBytes / 16},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, testkafka.Fake(t), nil)
			f.capacity = tc.capacity
			want, due := f.scrambled(30, tc.size), time.Now().Add(day)
			f.own()
			plan := f.plan(Change{Action: Reschedule, All: true, Due: due})
			require.Equal(t, want[:sampleSize], namesOf(plan.Sample))

			_, sum := f.apply(plan)

			require.Equal(t, map[Outcome]int64{Rescheduled: 30}, sum.Outcomes)
			require.Equal(t, want, f.listed(Filter{DueFrom: due}))
		})
	}
}

func TestCancelOfFirstNRecordsAffectsOnlyThosePreviewed(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	names := f.scrambled(30, 1)
	change := Change{Action: Cancel, All: true, Limit: 12}
	plan := f.plan(change)
	require.Equal(t, [2]int64{12, 18}, [2]int64{plan.Matched, plan.BeyondLimit})
	require.Equal(t, names[:sampleSize], namesOf(plan.Sample))
	var err error
	change.Confirmed, err = ParseExtent(plan.Extent().String())
	require.NoError(t, err)

	f.produce(f.cancelOf("3"))
	require.Len(t, f.outcomes(change), 11)
	require.Equal(t, names[12:], f.listed(Filter{}))

	require.Len(t, f.outcomes(Change{Action: Cancel, All: true, Limit: 2}), 2)
	require.Equal(t, names[14:], f.listed(Filter{}))

	for _, c := range []Change{{All: true, Limit: -1}, {All: true, Limit: MaxLimit + 1}, {Positions: []delay.Position{f.at(0)}, Limit: 1}} {
		c.Action = Cancel
		_, err := f.Plan(t.Context(), c, nil)
		require.ErrorAs(t, err, new(*InvalidError))
	}
}
