package dlq

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

func textValue(name, value string) recordview.Shown {
	return recordview.Shown{Name: name, Form: recordview.FormText, Text: value, Size: len(value)}
}

func TestShowPrintsErrorAndRecordContentsOfDeadLetter(t *testing.T) {
	in := anIncident(42, 12*time.Minute)
	in.FirstFailure, in.Detail = in.Died.Add(-time.Hour), "5 attempts failed"
	e := deadletter.DetailView{
		Incident: in, Key: textValue("", "order-17"),
		Value: recordview.Shown{Form: recordview.FormJSON, Text: "{\n  \"card\": \"***\",\n  \"sum\": 12\n}", Size: 40, Masked: true},
		Headers: []recordview.Shown{
			textValue("dlq-reason", "MAX_RETRY_EXCEEDED"),
			{Name: "secret", Form: recordview.FormText, Size: 9, Masked: true},
			{Name: "null", Form: recordview.FormNull},
			{Name: "hex", Form: recordview.FormHex, Text: "00ff", Size: 2},
			textValue("error-stack", "TimeoutException: no answer\n\tat Client.call"),
		},
	}

	r := testcli.RequireOK(t, dlq(t, &fakeBackend{detail: e}, "show", "payments-dlq/0/42"))

	died := terminal.Timestamp(in.Died)
	requireTable(t, strings.NewReplacer("DIED", died, "FIRST", terminal.Timestamp(in.FirstFailure)).Replace(`
record        payments-dlq/0/42
state         open
died          DIED, 12m ago
reason        MAX_RETRY_EXCEEDED
detail        5 attempts failed
error         com.example.pay.TimeoutException
message       no answer from 10.0.0.7:443 after 3000 ms
attempts      5 failed, the first FIRST, 1h12m ago
original      payments/3/1042
key           order-17

headers
  dlq-reason   MAX_RETRY_EXCEEDED
  secret       <masked>
  null         <null>
  hex          0x00ff
  error-stack
    TimeoutException: no answer
        at Client.call

value, 40 bytes of json, partly masked
  {
    "card": "***",
    "sum": 12
  }

  others with this cause  scheduler dlq list 3f2a91c0
  replay this one         scheduler dlq replay payments-dlq/0/42
`), r.Stdout)
}

func TestShowSaysWhyRecordIsNoLongerInKafka(t *testing.T) {
	r := testcli.RequireOK(t, dlq(t, &fakeBackend{detail: deadletter.DetailView{Incident: anIncident(42, time.Hour), Gone: "the topic keeps records for 7 days"}}, "show", "payments-dlq/0/42"))

	require.Contains(t, r.Stdout, "The record itself cannot be shown: the topic keeps records for 7 days")
	require.NotContains(t, r.Stdout, "replay this one")

	r = dlq(t, &fakeBackend{detail: deadletter.DetailView{Gone: "the log ends before offset 7"}}, "show", "payments-dlq/0/42", "--scan")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stderr, "there is no dead letter at payments-dlq/0/42: the log ends before offset 7")
}

func TestStatsDrawsOneBarPerHour(t *testing.T) {
	hour := time.Now().Truncate(time.Hour).Add(-5 * time.Hour)
	at := func(n int) string { return hour.Add(time.Duration(n) * time.Hour).UTC().Format(time.RFC3339) }
	d := &fakeBackend{stats: deadletter.Stats{
		Total: 120, Open: 100, Topics: []deadletter.Tally{{Name: "payments-dlq", Count: 120}},
		Attempts: []deadletter.Tally{{Name: "5", Count: 90}, {Name: "-1", Count: 30}},
		Hours:    []deadletter.Tally{{Name: at(0), Count: 20}, {Name: at(2), Count: 100}},
		Advice:   []string{"90 % temporary: the ladder is too short"},
	}}

	r := testcli.RequireOK(t, dlq(t, d, "stats"))

	label := func(n int) string {
		return hour.Add(time.Duration(n) * time.Hour).Local().Format("Mon 2006-01-02 15:04")
	}
	requireTable(t, strings.NewReplacer("HOUR0", label(0), "HOUR1", label(1), "HOUR2", label(2)).Replace(`
120 dead letters, 100 open

BY        COUNT  SHARE  NAME
TOPIC     120    100 %  payments-dlq
ATTEMPTS  90     75 %   5
          30     25 %   (unknown)

HOUR0   20  ##########
HOUR1    0
HOUR2  100  ##################################################

90 % temporary: the ladder is too short
`), r.Stdout)
	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "stats", "-o", "csv")).Stdout, "by,name,count\ntopic,payments-dlq,120\n")
}

func TestStatsDrawsDailyBarsForLongPeriod(t *testing.T) {
	now := time.Date(2026, 3, 30, 12, 0, 0, 0, time.UTC)
	bars, layout := barsOf([]deadletter.Tally{
		{Name: "1970-01-01T00:00:00Z", Count: 9},
		{Name: "2026-03-27T01:00:00Z", Count: 1},
		{Name: "2026-03-27T23:00:00Z", Count: 2},
		{Name: "2026-03-30T02:00:00Z", Count: 4},
		{Name: "2099-01-01T00:00:00Z", Count: 9},
		{Name: "never", Count: 9},
	}, now)

	require.Equal(t, "Mon 2006-01-02", layout)
	var counts []int64
	for _, b := range bars {
		counts = append(counts, b.count)
	}
	require.Equal(t, []int64{3, 0, 0, 4}, counts)
}

func TestReplaysCommandPrintsPastReplays(t *testing.T) {
	r := deadletter.Replay{
		ID: "r1", State: deadletter.ReplayStopped, Why: "interrupted", Began: time.Now().Add(-10 * time.Minute),
		Selected: 214, Sent: 100, Left: 114, DiedAgain: 2,
		Request: deadletter.Request{By: "ann", Note: "OPS-1204", Filter: deadletter.Filter{Topics: []string{"payments-dlq"}}, To: deadletter.Target{Retry: true, Delay: deadletter.Span(10 * time.Minute)}},
	}
	again := anIncident(300, time.Minute)
	d := &fakeBackend{replay: r, incidents: []deadletter.Incident{again}}

	requireTable(t, `
REPLAY  BEGAN    STATE    SENT  SKIPPED  LEFT  DIED AGAIN  BY
r1      10m ago  stopped  100   0        114   2           ann
  topic payments-dlq, to the retry topic, after 10m
  OPS-1204
  stopped: interrupted
`, testcli.RequireOK(t, dlq(t, d, "replays")).Stdout)

	requireTable(t, strings.ReplaceAll(`
replay        r1
state         stopped
because       interrupted
began         BEGAN, 10m ago
by            ann
note          OPS-1204
what          topic payments-dlq
to            the retry topic, after 10m
selected      214
skipped       0
left          114
sent          100
  died again  2
  retrying    0
  still quiet 98

Dead-lettered again:

RECORD              DIED     STATE  KEY       TRIES  ERROR
payments-dlq/0/300  60s ago  open   order-17  5      TimeoutException: no answer from 10.0.0.7:443 after 3000 ms (MAX...

  list repeat failures  scheduler dlq list --died-again r1
  resume the replay     scheduler dlq replay --resume r1
`, "BEGAN", terminal.Timestamp(r.Began)), testcli.RequireOK(t, dlq(t, d, "replays", "show", "r1")).Stdout)
	require.Equal(t, r.ID, testcli.Parse[deadletter.Replay](t, testcli.RequireOK(t, dlq(t, d, "replays", "show", "r1", "-o", "json"))).ID)
}

func TestExportWritesJSONLines(t *testing.T) {
	d := &fakeBackend{incidents: []deadletter.Incident{anIncident(2, time.Hour), anIncident(1, time.Hour)}, detail: deadletter.DetailView{Value: textValue("", "hello")}}
	path := filepath.Join(t.TempDir(), "dead.jsonl")

	r := testcli.RequireOK(t, dlq(t, d, "export", "--file", path))

	require.Empty(t, r.Stdout)
	require.Equal(t, "2 dead letters written to "+path+"\n", r.Stderr)
	written, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, 2, strings.Count(string(written), "\n"))
	require.Contains(t, string(written), `{"position":"payments-dlq/0/2",`)
	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "export", "--records")).Stdout, `"text":"hello"`)
}
