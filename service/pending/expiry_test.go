package pending

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

func TestOnlyPendingRecordsThatMissTheirDeadlineShowAsExpired(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	in := func(d time.Duration) string { return strconv.FormatInt(time.Now().Add(d).UnixMilli(), 10) }
	waited := f.delayed("", "waited too long", 0, delay.HeaderDelayExpiresAt, in(-time.Minute))
	waited.Timestamp = time.Now().Add(-time.Hour)
	f.produce(
		waited, f.delayed("", "due too late", 2*time.Hour, delay.HeaderDelayExpiresAt, in(time.Hour)),
		f.delayed("", "in time", time.Minute, delay.HeaderDelayExpiresAt, in(time.Hour)), f.delayed("", "no deadline", 0),
		f.delayed("n", "cancelled", 2*time.Hour, delay.HeaderDelayExpiresAt, in(time.Hour)), f.cancelOf("n"),
	)

	for at, want := range []bool{true, true, false, false, false} {
		require.Equal(t, want, f.show(int64(at)).Expired, "offset %d", at)
	}
}

// dueTooLate builds a record that is due in two hours and expires in one.
func (f *fixture) dueTooLate(name string) *kgo.Record {
	return f.delayed(name, "due too late", 2*time.Hour, delay.HeaderDelayExpiresAt, strconv.FormatInt(time.Now().Add(time.Hour).UnixMilli(), 10))
}

func TestReceiptDecidesCancelOfRecordThatIsDueAfterItsDeadline(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		for name, tc := range map[string]struct {
			name   string
			change Change
			want   Outcome
		}{
			"dead-lettered":          {"", Change{Action: Cancel, All: true}, AlreadySent},
			"dead-lettered, named":   {"n", Change{Action: Cancel, All: true}, AlreadySent},
			"dead-lettered, by name": {"n", Change{Action: Cancel, Filter: byName("n")}, AlreadySent},
			"waiting for the DLQ":    {"n", Change{Action: Cancel, All: true}, Cancelled},
		} {
			t.Run(name, func(t *testing.T) {
				f := newFixture(t, b, nil)
				f.produce(f.dueTooLate(tc.name))
				o := f.own()
				if tc.want == AlreadySent {
					o.Send(0) // No commit says so yet.
				}

				require.Equal(t, map[int64]Outcome{0: tc.want}, f.outcomes(tc.change))
			})
		}
	})
}

func TestRecordThatIsDueAfterItsDeadlineMayBeDeadLetterAlready(t *testing.T) {
	f := newFixture(t, testkafka.Fake(t), nil)
	f.produce(f.dueTooLate("producer"), f.cancelOf("producer"), f.dueTooLate("operator"))
	tracker := f.tracker(1)
	tracker.Advance(2)
	f.commit(tracker)

	require.Equal(t, StateUnknown, f.show(0).State)
	require.Equal(t, map[int64]Outcome{2: NotConfirmed}, f.outcomes(Change{Action: Cancel, Filter: byName("operator")}))
}
