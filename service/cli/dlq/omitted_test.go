package dlq

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

func backendWithValue(value string) *fakeBackend {
	i := anIncident(1, time.Minute)
	detail := deadletter.DetailView{Incident: i}
	detail.Key, detail.Value, detail.Headers = recordview.Show(mask.New([]string{"card"}), &delay.Record{Value: []byte(value)})
	return &fakeBackend{incidents: []deadletter.Incident{i, i}, detail: detail}
}

func TestShowCommandSaysWhyMaskingHidesWholeValue(t *testing.T) {
	r := testcli.RequireOK(t, dlq(t, backendWithValue("anna;4242"), "show", "payments-dlq/0/1"))
	require.Contains(t, r.Stdout, "value, 9 bytes of text\n  <withheld: dead_letters.mask cannot be applied, because it is not JSON>\n")
}

func TestExportWarnsOfMaskedOrTruncatedRecords(t *testing.T) {
	for value, want := range map[string]string{
		"anna;4242":       "2 records with a value, key or header withheld",
		`{"card":"4242"}`: "2 records with fields hidden",
		`{"a":"` + strings.Repeat("x", 1<<17) + `"}`: "2 records truncated",
	} {
		r := testcli.RequireOK(t, dlq(t, backendWithValue(value), "export", "--records"))
		require.Contains(t, r.Stderr, "is not a backup:\n  "+want)
		require.NotContains(t, r.Stdout, "4242")
	}
	require.Empty(t, testcli.RequireOK(t, dlq(t, backendWithValue(`{"a":1}`), "export", "--records")).Stderr)
}

func TestExportWarnsOfFieldsThatWereNotDecoded(t *testing.T) {
	d := backendWithValue(`{"a":1}`)
	d.detail.Value.Undecoded = `field "b": it is an Any of a type that the schema does not import`
	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "export", "--records")).Stderr, "2 records with a field that could not be decoded")
}

func TestPayloadFilterWarnsHowManyRecordsItCouldNotSearch(t *testing.T) {
	var (
		d      backendFlags
		stderr strings.Builder
	)
	c := command.Root(&cobra.Command{Use: "scheduler"})
	c.SetContext(t.Context())
	c.SetErr(&stderr)
	d.add(c, new(fakeBackend).open)
	require.NoError(t, d.with(c, func(context.Context, deadletter.Operations) error {
		for range 2 { // A command may scan more than once.
			d.o.Progress(deadletter.ScanStatus{Records: 5, Share: 1, Unsearched: 3})
		}
		return nil
	}))
	require.Contains(t, stderr.String(), "--payload skipped 3 records")
}
