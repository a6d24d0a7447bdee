package state

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func parse(key, value []byte) (Entry, error) { return Parse(&delay.Record{Key: key, Value: value}) }

const claimsReport = `{"v":1,"member":"m","applied":0,"limits":{"process":"p","seat":"s","seq":1,"claims":{"a":{"count":2,"need":3,"over":4,"over_ms":5,"ticket":6}}}}`

const promotedReport = `{"v":1,"member":"m","applied":0,"limits":{"process":"p","seat":"s","seq":1,"role":"owner","promoted":true}}`

func TestStateRecordFormatV1StaysReadable(t *testing.T) {
	for _, c := range []struct {
		key   string
		value []byte
		entry Entry
	}{
		{"pause/a", []byte(`{"v":1,"since_ms":5,"reason":"r","by":"b"}`), Entry{Target: "a", Pause: &Pause{Since: time.UnixMilli(5).UTC(), Reason: "r", By: "b"}}},
		{"pause/a", nil, Entry{Target: "a"}},
		{"pause/a/eu/Zoë & Co", []byte(`{"v":1,"since_ms":5}`), Entry{Target: "a/eu/Zoë & Co", Pause: &Pause{Since: time.UnixMilli(5).UTC()}}},
		{"pause/a/b", nil, Entry{Target: "a/b"}},
		{"report", []byte(`{"v":1,"member":"m","applied":7}`), Entry{Report: &Report{Member: "m", Applied: 7}}},
		{"report", []byte(`{"v":1,"member":"m","applied":0,"checkpoint":{"below":1}}`), Entry{Report: &Report{Member: "m", Checkpoint: []byte(`{"below":1}`)}}},
		{"resumed/a", []byte(`{"v":1,"at_ms":5}`), Entry{Target: "a", Resumed: time.UnixMilli(5).UTC()}},
		{"report", []byte(claimsReport), Entry{Report: &Report{Member: "m", Limits: &Limits{"p", "s", 1, map[string]Claim{"a": {2, 3, 4, 5, 6}}, nil, false, "", 0, false}}}},
		{"report", []byte(promotedReport), Entry{Report: &Report{Member: "m", Limits: &Limits{"p", "s", 1, nil, nil, false, RoleOwner, 0, true}}}},
		{"report", []byte(strings.Replace(promotedReport, `"promoted"`, `"owners":2,"promoted"`, 1)), Entry{Report: &Report{Member: "m", Limits: &Limits{"p", "s", 1, nil, nil, false, RoleOwner, 2, true}}}},
		{
			"report", []byte(`{"v":1,"member":"m","applied":0,"limits":{"process":"p","seq":1,"tenants":{"a/b c":{"count":2}},"alone":true}}`),
			Entry{Report: &Report{Member: "m", Limits: &Limits{Process: "p", Sequence: 1, Tenants: map[string]Claim{"a/b c": {Count: 2}}, Alone: true}}},
		},
	} {
		got, err := parse([]byte(c.key), c.value)
		require.NoError(t, err)
		require.Equal(t, c.entry, got)
		require.Equal(t, delay.Outgoing{Key: []byte(c.key), Value: c.value}, c.entry.Record())
	}
}

var badRecords = [][2]string{
	{"", `{"v":1}`},
	{"pause/a b", `{"v":1}`},
	{"pause/a/", `{"v":1}`},
	{"pause/a/\n", `{"v":1}`},
	{"pause/a", ``},
	{"pause/a", `null`},
	{"pause/a", `{"v":2}`},
	{"pause/a", `{"v":1,"since_ms":9000000000000000}`},
	{"resumed/a", ``},
	{"resumed/a", `{"v":1,"at_ms":-1}`},
	{"report", `{"v":1}`},
}

func TestStoredReportWithDemandStaysReadable(t *testing.T) {
	e, err := parse([]byte("report"), []byte(`{"v":1,"member":"m","applied":7,"demand":{"a":-1,"b":2.5}}`))
	require.NoError(t, err)
	require.Equal(t, &Report{Member: "m", Applied: 7}, e.Report)
}

func TestParseRejectsInvalidStateRecords(t *testing.T) {
	for _, r := range badRecords {
		_, err := parse([]byte(r[0]), []byte(r[1]))
		require.Error(t, err, r)
	}
}

func FuzzParse(f *testing.F) {
	for _, r := range badRecords {
		f.Add([]byte(r[0]), []byte(r[1]))
	}
	f.Add([]byte("pause/a"), []byte(`{"v":1,"since_ms":5,"reason":"r","later":true}`))
	f.Add([]byte("pause/a"), []byte(`{"v":1,"since_ms":5,"redelivery":true,"except":["a-b"]}`))
	f.Add([]byte("report"), []byte(`{"v":1,"member":"m","applied":7,"demand":{"a":-1}}`))
	f.Add([]byte("report"), []byte(claimsReport))
	f.Add([]byte("resumed/a"), []byte(`{"v":1,"at_ms":5}`))
	f.Fuzz(func(t *testing.T, key, value []byte) {
		e, err := parse(key, value)
		if err != nil {
			return
		}
		written := e.Record()
		again, err := parse(written.Key, written.Value)
		require.NoError(t, err)
		require.Equal(t, key, written.Key)
		require.Equal(t, written, again.Record())
	})
}
