package spec

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

const epoch = 1_800_000_000_000

// record takes the headers as name=value, separated by semicolons.
func record(key, headers string) *delay.Record {
	rec := &delay.Record{Key: []byte(key), Value: []byte{}}
	for h := range strings.SplitSeq("target-topic=t;"+headers, ";") {
		name, value, _ := strings.Cut(h, "=")
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(name), Value: []byte(value)})
	}
	return rec
}

func timing(t *testing.T, headers string) *Timing {
	_, timing, err := new(Parser).Parse(record("a", headers))
	require.NoError(t, err)
	return timing
}

var invalid = map[string]string{
	"a=b":                                                                     "neither",
	"schedule-every=1s;schedule-cron=@daily":                                  "both",
	"schedule-every=999ms":                                                    "below a second",
	"schedule-every=0":                                                        "below a second",
	"schedule-every=3600":                                                     "with a unit",
	"schedule-cron=0 0 30 2 *":                                                "never",
	"schedule-cron=0 0 1 * MON":                                               "day",
	"schedule-every=1s;schedule-zone=Mars/Olympus":                            "Mars/Olympus",
	"schedule-every=1s;schedule-start=1800000000":                             "not seconds",
	"schedule-every=1s;schedule-missed=some":                                  "latest, all or none",
	"schedule-every=1s;schedule-paused=yes":                                   "true or false",
	"schedule-every=1s;schedule-jitter=-1s":                                   "negative",
	"schedule-every=1s;schedule-timezone=UTC":                                 "write schedule-zone",
	"schedule-every=1s;delay-ms=5":                                            "cannot have delay-ms",
	"schedule-every=1s;delay-name=n":                                          "cannot have delay-name",
	"schedule-every=1s;target-topic=":                                         "no target-topic",
	"schedule-every=1mo;schedule-zone=UTC":                                    "needs a start",
	"schedule-every=1mo;schedule-start=1800000000000":                         "needs a zone",
	"schedule-every=1y;schedule-start=1800000000000;schedule-zone=":           "needs a zone",
	"schedule-every=1y;schedule-start=1985-04-12T00:00:00Z;schedule-zone=UTC": "before September 2001",
	"schedule-every=1mo;schedule-cron=@daily":                                 "both",
	"schedule-every=1M":                                                       "1m or 1mo",
	"schedule-every=1mo2d":                                                    "whole months",
	"schedule-every=4294967297mo":                                             "292 years",
	"schedule-every=1h;schedule-jitter=1mo":                                   "vary in length",
}

func TestScheduleWithInvalidHeadersOrNullKeyIsRejected(t *testing.T) {
	for headers, want := range invalid {
		_, _, err := new(Parser).Parse(record("a", headers))
		require.ErrorContains(t, err, want, headers)
	}
	_, _, err := new(Parser).Parse(&delay.Record{})
	require.ErrorContains(t, err, "key is null")
}

func TestIntervalScheduleRunsAtMultiplesFromItsStartTime(t *testing.T) {
	total, last := timing(t, "schedule-every=PT7S;schedule-start=1800000000001;schedule-end=1800000021001").Between(0, 2*epoch, 3)
	require.EqualValues(t, 4, total)
	require.Equal(t, []int64{epoch + 7001, epoch + 14001, epoch + 21001}, last)
}

func TestScheduleRunGetsUserHeadersTargetAndTimes(t *testing.T) {
	d, _, err := new(Parser).Parse(record("a", "schedule-every=1s;own=1;delay-change={};schedule-time=1"))
	require.NoError(t, err)
	run := d.Run("s", 5, 6, 7)
	require.Equal(t, record("a", "own=1;target-topic=t;deliver-at=6;schedule-time=5;schedule-skipped=7").Headers[1:], run.Headers)
	require.Equal(t, []byte{}, run.Value)
}

func TestScheduleHistoryGivesLastRunAndNumberOfSkippedRuns(t *testing.T) {
	p := WrittenRuns{Began: epoch, Time: epoch + 65_000, Downtimes: []Downtime{{From: epoch + 25_000, To: epoch + 65_000}}}
	for missed, want := range map[string][2]int64{"latest": {epoch + 60_000, 3}, "all": {epoch + 60_000, 2}, "none": {epoch + 20_000, 4}} {
		last, skipped := p.History(timing(t, "schedule-every=10s;schedule-missed="+missed), 0, 2*epoch, 2)
		require.Equal(t, want, [2]int64{last, skipped}, missed)
	}
}

func TestScheduleProgressCommittedForOtherTopicIDIsIgnored(t *testing.T) {
	const stored = `sch1{"id":"x","began":1,"time":2,"step":{"until":3,"hash":"4"},"down":[{"from":1,"to":2}]}`
	p, err := ReadProgress(stored, "x")
	require.NoError(t, err)
	require.Equal(t, stored, p.Encode())
	for _, metadata := range []string{stored, "", "sch1{"} {
		p, err = ReadProgress(metadata, "y")
		require.NoError(t, err)
		require.Nil(t, p)
	}
	_, err = ReadProgress("sch2{}", "x")
	require.ErrorIs(t, err, ErrNewerProgress)
}

func FuzzParse(f *testing.F) {
	for headers := range invalid {
		f.Add("a", headers)
	}
	f.Add("a", "schedule-cron=30 2 * * 1-5;schedule-zone=Europe/Berlin;schedule-jitter=1m;schedule-end=2030-01-01T00:00:00Z")
	f.Add("a", "schedule-every=90 minutes;schedule-start=1800000000001;schedule-missed=ALL;own=1")
	for _, every := range []string{"1mo", "3 months", "P1Y2M", "291y"} {
		f.Add("a", "schedule-every="+every+";schedule-start=2026-10-25T02:30:00.5+01:00;schedule-zone=Europe/Berlin;schedule-jitter=40d")
	}
	f.Fuzz(func(t *testing.T, key, headers string) {
		_, _ = ReadProgress(ProgressPrefix+headers, key)
		d, timing, err := new(Parser).Parse(record(key, headers))
		if err != nil {
			return
		}
		out := d.Record("")
		_, again, err := new(Parser).Parse(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
		require.NoError(t, err)
		require.True(t, timing.Equal(again))
		if at, ok := timing.Next(epoch); ok {
			require.Greater(t, at, int64(epoch))
			last, _ := timing.Last(epoch, at+999)
			require.Equal(t, at, last)
			jitter := timing.Due(key, at) - at
			require.True(t, jitter >= 0 && jitter <= d.Jitter.Milliseconds())
		}
	})
}

func TestSchedulesWithSameCronExpressionShareCachedRunCount(t *testing.T) {
	var p Parser
	var c Counter
	for headers, want := range map[string]int64{"schedule-jitter=1s": 60, "schedule-start=1700000000000": 60, "schedule-end=1800000010000": 10, "schedule-paused=true": 0} {
		_, timing, err := p.Parse(record("a", "schedule-cron=* * * * * *;"+headers))
		require.NoError(t, err)
		require.Equal(t, want, c.Between(timing, epoch, epoch+60_000, 1).Total, headers)
	}
	require.Len(t, c.spans, 2)
}

func TestEveryVariantOfProgressReadsTheSame(t *testing.T) {
	plain := (&WrittenRuns{TopicID: "id", Began: 1, Time: 2}).Encode()
	for n := 1; n <= 4; n++ {
		varied := ProgressVariant(plain, n)
		require.NotEqual(t, ProgressVariant(plain, n-1), varied)
		require.Equal(t, plain, ProgressVariant(varied, 0))
		read, err := ReadProgress(varied, "id")
		require.NoError(t, err)
		require.Equal(t, plain, read.Encode())
	}
	require.Equal(t, "foreign ", ProgressVariant("foreign ", 0))
}

func TestScheduleThatEndsBeforeItsStartIsValidAndHasNoRun(t *testing.T) {
	for _, when := range []string{"schedule-every=1s", "schedule-every=1mo;schedule-zone=UTC", "schedule-cron=* * * * * *"} {
		timing := timing(t, when+";schedule-start=1800000005000;schedule-end=1800000000000")
		for _, after := range []int64{0, 1799999999999, 1800000000000, 1800000004999} {
			total, _ := timing.Between(after, lastTime, 1)
			require.Zero(t, total, when)
		}
	}
}

func TestOnlyAnIntervalOfADayOrMoreWithAStartSendsAllMissedRunsByDefault(t *testing.T) {
	const start = ";schedule-start=1800000000000"
	for headers, want := range map[string]Missed{
		"schedule-every=24h" + start:                        MissedAll,
		"schedule-every=1mo;schedule-zone=UTC" + start:      MissedAll,
		"schedule-every=24h;schedule-missed=latest" + start: MissedLatest,
		"schedule-every=23h" + start:                        MissedLatest,
		"schedule-cron=@monthly" + start:                    MissedLatest,
		"schedule-every=24h":                                MissedLatest,
	} {
		require.Equal(t, want, timing(t, headers).Missed(), headers)
		require.True(t, timing(t, headers).Equal(timing(t, headers+";schedule-missed="+string(want))), headers)
	}
}

func utc(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339Nano) }
