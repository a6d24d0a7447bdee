package pending

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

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
