package runner

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/cron/spec"
)

func TestMemberWithFastClockSkipsNoRun(t *testing.T) {
	eachDelivery(t, func(f *fixture) {
		f.broker.CreateTopic(f.name+"-schedule", 1, spec.TopicSettings())
		f.broker.CreateTopic(f.name+"-delay", 1, nil)
		f.set(0, "tick", "", "1s")
		var times []int64
		for _, fast := range []time.Duration{time.Hour, 0, 10 * time.Minute} { // a first start, and two takeovers
			f.fast = fast
			stop := f.start()
			later := time.Now().UnixMilli() + lead
			times = nil
			for _, r := range f.await("-delay", func(r *kgo.Record) bool { return scheduleTime(r) > later }) {
				times = append(times, scheduleTime(r))
			}
			require.Less(f, times[len(times)-1], time.Now().Add(time.Minute).UnixMilli())
			if fast > 0 {
				f.awaitTrouble(ReasonClock, "ahead of the brokers'")
			}
			stop()
		}
		for i, at := range times {
			require.Equal(f, times[0]+int64(i)*1000, at)
		}
	})
}

func scheduleTime(r *kgo.Record) int64 {
	at, _ := strconv.ParseInt(header(r, delay.HeaderScheduleTime), 10, 64)
	return at
}

func TestClockFollowsTheBrokersOnlyWhileItIsAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fast, asked := time.Hour, 0
		failure := errors.New("no answer")
		c := &clock{
			local: func() time.Time { return time.Now().Add(fast) },
			ask: func(context.Context, string, int32) (time.Time, error) {
				asked++
				return time.Now(), failure
			},
		}
		check := func() error {
			<-time.After(clockCheckEvery)
			return c.check(t.Context(), "t", 0)
		}
		require.Error(t, check())
		require.True(t, c.needsCheck())

		failure = nil
		require.NoError(t, check())
		require.NoError(t, c.check(t.Context(), "t", 0))
		require.Equal(t, 2, asked)
		<-time.After(time.Second)
		require.WithinDuration(t, time.Now(), c.now(), 0)
		require.Equal(t, time.Hour, c.ahead())

		fast = -time.Second
		require.WithinDuration(t, c.local(), c.now(), 0)
		require.Zero(t, c.ahead())
		require.NoError(t, check())
		require.False(t, c.needsCheck())
	})
}

func TestTakeoverAfterALongSessionTimeoutSkipsNoRun(t *testing.T) {
	c := config.Default()
	c.Group.SessionTimeout = 2 * time.Minute // as in the chart's StatefulSet
	table := newTable(c.ScheduleLimits(), "source", spec.WrittenRuns{Began: epoch, Time: epoch})
	out := (&spec.Definition{Name: "tick", Target: "t", Every: time.Second}).Record("")
	require.Nil(t, table.apply(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers}, epoch))
	takeover := maxRound + c.Group.SessionTimeout + c.Group.RebalanceTimeout
	runs := 0
	for table.begin(epoch+takeover.Milliseconds(), farFuture) {
		b := table.take(batchRuns)
		require.Zero(t, b.skipped)
		runs += len(b.runs)
	}
	require.GreaterOrEqual(t, runs, int(takeover.Seconds()))
}
