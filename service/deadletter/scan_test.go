package deadletter

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
)

func at(topic string, partition int32, offset int64) delay.Position {
	return delay.Position{Topic: topic, Partition: partition, Offset: offset}
}

// scanned returns the offsets that Scanner.Read visits, by partition.
func scanned(t *testing.T, s *Scanner, f Filter) map[string][]int64 {
	t.Helper()
	var mu sync.Mutex
	met := map[string][]int64{}
	require.NoError(t, s.Read(t.Context(), f, func(rec *delay.Record, i *Incident) error {
		mu.Lock()
		defer mu.Unlock()
		require.Equal(t, i.Position.Offset, rec.Offset)
		name := fmt.Sprint(rec.Topic, "/", rec.Partition)
		met[name] = append(met[name], rec.Offset)
		return nil
	}))
	return met
}

func TestScanReturnsRecordsInOffsetOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := outage(time.Now())
		s := scanner(t, d)
		all := scanned(t, s, Filter{})
		require.Len(t, all, 4, "all partitions of all dead-letter topics")
		for _, offsets := range all {
			require.Len(t, offsets, 30)
			require.True(t, slices.IsSorted(offsets))
		}
		key := "customer-3"
		for name, c := range map[string]struct {
			filter Filter
			want   map[string][]int64
		}{
			"topic":     {Filter{Topics: []string{"users-*"}, Since: time.Now().Add(-90 * time.Second)}, map[string][]int64{"users-dlq/0": {61, 63}, "users-dlq/1": {61, 63}}},
			"key":       {Filter{Topics: []string{"users-dlq"}, Key: &key}, map[string][]int64{"users-dlq/0": {11, 31, 51}, "users-dlq/1": {11, 31, 51}}},
			"payload":   {Filter{Payload: "order 17"}, map[string][]int64{"orders-dlq/0": {17}, "orders-dlq/1": {17}, "users-dlq/0": {17}, "users-dlq/1": {17}}},
			"positions": {Filter{Positions: []delay.Position{at("users-dlq", 1, 63), at("users-dlq", 1, 7), at("users-dlq", 1, 8), at("users-dlq", 1, 900)}}, map[string][]int64{"users-dlq/1": {7, 63}}},
			"no topic":  {Filter{Topics: []string{"none-*"}}, map[string][]int64{}},
		} {
			require.Equal(t, c.want, scanned(t, s, c.filter), name)
		}
		require.ErrorIs(t, s.Read(t.Context(), Filter{Topics: []string{"typo-dlq"}}, nil), ErrUnknown)
	})
}

func TestScanSkipsMissingOptionalTopicAndReadsTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := scanner(t, outage(time.Now()), func(o *ScanOptions) { o.Topics, o.Optional = []string{"orders-*"}, []string{"users-dlq", "missing"} })
		require.Len(t, scanned(t, s, Filter{}), 4)
		require.Len(t, scanned(t, s, Filter{Topics: []string{"orders-dlq"}}), 2)
	})
}

func TestScanWidensTimeRangeForClockSkew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := outage(time.Now())
		since := time.Now().Add(-time.Hour)
		scanned(t, scanner(t, d), Filter{Since: since})
		require.Equal(t, since.Add(-scanMargin), d.since, "clocks differ")
	})
}

func TestScanReportsReadFailures(t *testing.T) {
	for name, c := range map[string]struct {
		spoil func(*fixedLog)
		why   string
		after time.Duration
	}{
		"no answer":              {func(l *fixedLog) { l.mute = true }, "the brokers do not answer", defaultScanTimeout},
		"trouble that lasts":     {func(l *fixedLog) { l.fails = errors.New("no leader") }, "no leader", defaultScanTimeout},
		"the topic is gone":      {func(l *fixedLog) { l.fails = kafkaio.ErrGone }, "does not exist any more", 0},
		"the topic is made anew": {func(l *fixedLog) { l.now = 15 }, "recreated", defaultScanTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := outage(time.Now())
				c.spoil(d.logs["users-dlq"][1])
				began := time.Now()
				_, err := scanner(t, d).Count(t.Context(), Filter{})
				require.ErrorContains(t, err, "users-dlq/1")
				require.ErrorContains(t, err, c.why)
				require.InDelta(t, c.after, time.Since(began), float64(5*time.Second))
				require.EqualValues(t, 4, d.ended.Load(), "every stream is closed")
			})
		})
	}
}

func TestSlowCallbackDoesNotTimeOutScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var n atomic.Int32
		err := scanner(t, outage(time.Now())).Read(t.Context(), Filter{}, func(*delay.Record, *Incident) error {
			n.Add(1)
			<-time.After(time.Minute)
			return nil
		})
		require.NoError(t, err)
		require.EqualValues(t, 120, n.Load())
	})
}

func TestScanStopsOnCallbackError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		enough := errors.New("enough")
		err := scanner(t, outage(time.Now())).Read(t.Context(), Filter{}, func(*delay.Record, *Incident) error { return enough })
		require.ErrorIs(t, err, enough)
	})
}

func TestScanTellsCallbackWhatFractionItHasRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told []ScanStatus
		s := scanner(t, outage(time.Now()), func(o *ScanOptions) { o.Progress = func(p ScanStatus) { told = append(told, p) } })
		require.NoError(t, s.Read(t.Context(), Filter{Key: new(string)}, nil))
		require.Equal(t, ScanStatus{Records: 120, Share: 1}, told[len(told)-1])
		told = nil
		require.NoError(t, s.Read(t.Context(), Filter{}, func(*delay.Record, *Incident) error { <-time.After(time.Second); return nil }))
		require.Greater(t, len(told), 30)
		require.True(t, slices.IsSortedFunc(told, func(a, b ScanStatus) int { return int(a.Records - b.Records) }))
		require.InDelta(t, 0.5, told[len(told)/2].Share, 0.2)
	})
}

func TestKafkaScanRejectsQueriesThatNeedTheDatabase(t *testing.T) {
	s := scanner(t, outage(time.Now()))
	for _, f := range []Filter{{Replay: "x"}, {DiedAgain: "x"}, {States: []State{Resolved}}} {
		_, err := s.Count(t.Context(), f)
		require.ErrorIs(t, err, ErrNoStore)
	}
	_, err := s.Change(t.Context(), Change{})
	require.ErrorIs(t, err, ErrNoStore)
	_, err = s.Groups(t.Context(), Filter{}, []GroupState{GroupResolved})
	require.ErrorIs(t, err, ErrNoStore)
	_, err = s.Replays(t.Context(), 1)
	require.ErrorIs(t, err, ErrNoStore)
}
