package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
)

func parse(value []byte) (*Report, error) {
	h, total, line, err := parseHead(value, "g")
	if err != nil {
		return nil, err
	}
	return parseBody(&h, total, line)
}

func encode(t testing.TB, r *Report) []byte {
	value, err := Encode(r, MaxReport)
	require.NoError(t, err)
	return value
}

// period returns a period whose records were all as late as the given bucket says.
func period(length time.Duration, forwarded int64, bucket int) figures.Period {
	p := figures.Period{Length: length, Forwarded: forwarded}
	for i := bucket; i < len(p.Within); i++ {
		p.Within[i] = forwarded
	}
	p.SetPercentiles()
	return p
}

func fullReport() *Report {
	at := time.Date(2026, 3, 1, 12, 0, 30, 0, time.UTC)
	f := figures.NewForecast(at)
	f.Partitions, f.Pending, f.Due, f.Minute.Counts[5], f.Day.Later, f.Day.Estimated = 2, 7, 3, 4, 4, true
	f.Targets = []figures.Backlog{{Target: "a", Pending: 7, Waiting: 3}}
	return &Report{
		Group: "g", Process: "p", Member: "m", Generation: 3, Host: "h", Listen: ":1", Version: "1", Started: at.Add(-time.Hour), At: at,
		Store: "s", DeadLetters: &DeadLetters{Open: 2, Groups: 1, Err: "e", Behind: "b"}, NotReady: "why", NoSources: true,
		Troubles: []kafkaio.Trouble{{Reason: "fetch", Subject: "a-delay/0", Detail: "<b>"}}, Used: 1, Budget: 2, Lowered: "to 2",
		Partitions: []Partition{{Topic: "a-delay", Phase: "running", Progress: "exact"}, {
			Topic: "a-delay", Partition: 1, Phase: "held", Progress: "loading", Pending: 7, Overdue: 2, OverdueFor: time.Minute, Limited: 1, Bytes: 9,
			Committed: -1, LogEnd: 8, AtRisk: 1, Refused: 2, Margin: -time.Hour, MarginKnown: true, Rebuilding: true, RebuildShare: 0.5, RebuildRecords: 6,
			RebuildLeft: time.Second, Held: &scheduler.Held{Records: 1, From: 2, Below: 3, Due: maxInt},
		}},
		Cache:    figures.CacheProblems{Failure: "read-only", Shortage: "full"},
		Forecast: f, Recent: period(time.Minute, 10, 2), Total: period(time.Hour, 99, 4),
		Repeats: figures.RepeatRisks{Incomplete: []string{"a: denied"}, FullCommits: 1},
		Lanes:   []forward.LaneStatus{{Target: "a", State: "parked", Since: at, Error: "missing", LastError: "missing", LastErrorAt: &at}},
		Outages: []monitor.Outage{{Target: "a", Out: true, Since: &at, Share: 0.9, Waiting: 1}},
		Limited: map[string]int{"b": 1}, Pauses: state.Pauses{"b": {Since: at, By: "x", Reason: "y", Redelivery: true, Except: []string{"b-eu"}}},
		Partitioners: map[string]string{"b": "crc32"},
	}
}

func TestStatusReportIsUnchangedByEncodingAndParsing(t *testing.T) {
	got, err := parse(encode(t, fullReport()))
	require.NoError(t, err)
	require.Equal(t, fullReport(), got)
}

func TestOversizeStatusReportIsTruncatedAndSaysSo(t *testing.T) {
	r := fullReport()
	r.Partitions, r.Forecast.Targets = nil, nil
	for i := range 5000 {
		target := fmt.Sprint(strings.Repeat("t", 240), i)
		r.Partitions = append(r.Partitions, Partition{Topic: "a-delay", Partition: int32(i), Pending: 1e6, Bytes: 1e8, Committed: 1e10, LogEnd: 1e10, Overdue: 1e5, OverdueFor: time.Hour})
		r.Troubles = append(r.Troubles, kafkaio.Trouble{Reason: "fetch", Detail: strings.Repeat("x", 2000)})
		r.Lanes = append(r.Lanes, forward.LaneStatus{Target: target, LastError: strings.Repeat("x", 2000)})
		r.Forecast.Targets = append(r.Forecast.Targets, figures.Backlog{Target: target, Pending: i})
	}
	r.Troubles = append(r.Troubles, kafkaio.Trouble{Reason: "held"})
	got, err := parse(encode(t, r))
	require.NoError(t, err)
	require.Equal(t, r.Partitions, got.Partitions)
	require.Equal(t, "held", got.Troubles[len(got.Troubles)-1].Reason)
	require.Equal(t, "missing", got.Lanes[0].Error)
	require.Equal(t, 4999, got.Forecast.Targets[0].Pending)
	require.True(t, got.Forecast.TargetsEstimated)
	require.Contains(t, got.Truncated, fmt.Sprintf("%d of 5000 targets", 5000-len(got.Forecast.Targets)))
	require.Len(t, r.Troubles[1].Detail, 2000, "the report itself is unchanged")

	for i := range r.Partitions {
		r.Partitions[i].Topic = r.Lanes[i+1].Target
	}
	got, err = parse(encode(t, r))
	require.NoError(t, err)
	require.Contains(t, got.Truncated, fmt.Sprintf("%d of 5000 partitions", 5000-len(got.Partitions)))

	c := config.Default()
	c.Forward.MaxRequestSize = 64 << 10
	value, err := Encode(r, NewWriter(c, silentProcess{}, zap.NewNop(), nil).limit)
	require.NoError(t, err)
	require.Less(t, len(value), 63<<10, "forward.max_request_size applies")
}

func TestMalformedOrOutOfRangeStatusReportsAreRejected(t *testing.T) {
	good := string(encode(t, fullReport()))
	for _, c := range []struct {
		from, to string
		want     error
	}{
		{good, "", errMalformed},
		{`"host"`, `host`, errMalformed},
		{`"member":"m",`, ``, errMalformed},
		{`"host":"h"`, `"host":"` + strings.Repeat("h", MaxReport) + `"`, errHuge},
		{`"v":1,"group":"g"`, `"v":2,"group":7`, errNewer},
		{`"group":"g"`, `"group":"other"`, errGroup},
		{`"pending":7,"total"`, `"pending":-1,"total"`, errRange},
		{`[1,7,`, `[1,9000000000000000000,`, errRange},
		{`[60000,10,0,0`, `[60000,10,0,11`, errRange},
		{`"topic":"a-delay"`, `"topic":"<script>"`, errRange},
		{`"share":0.9`, `"share":1e300`, errRange},
		{`"member":"m"`, `"dlq_only":true`, errRange},
	} {
		require.Contains(t, good, c.from)
		_, err := parse([]byte(strings.Replace(good, c.from, c.to, 1)))
		require.ErrorIs(t, err, c.want, "%.40s", c.to)
	}
	r, err := parse([]byte(strings.Replace(good, `"host":"h"`, `"new":1,"host":"\u001b[2J\n"`, 1)))
	require.NoError(t, err)
	require.Equal(t, " [2J ", r.Host)
}

func FuzzParse(f *testing.F) {
	f.Add(encode(f, fullReport()))
	f.Add(encode(f, &Report{Group: "g", Process: "p", DLQOnly: true}))
	f.Fuzz(func(t *testing.T, value []byte) {
		r, err := parse(value)
		if err != nil {
			return
		}
		v := merge(inputs{self: r, selfHistory: newHistory()})
		require.GreaterOrEqual(t, min(v.Totals.Pending, v.Totals.Overdue, v.Forecast.Pending, v.Forecast.Hour.Total(), int(v.Recent.Forwarded)), 0)
		require.NotContains(t, fmt.Sprint(r.Host, r.Member, r.NotReady, v.Troubles), "\x1b")
		_, err = parse(encode(t, r))
		require.NoError(t, err)
	})
}

type silentProcess struct{ Process }
