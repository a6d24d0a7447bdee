package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/dev/demo"
)

func TestDemoLosesAndRepeatsNothing(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	var view output

	r, err := demo.Run(ctx, demo.Options{Binary: binary, Records: 60, Cancels: 8, Replacements: 2, MaxDelay: 4 * time.Second, KillAt: 2 * time.Second, Out: &view})

	require.NoError(t, err, view.String())
	require.True(t, r.Kept(), "%+v %s", r, view.String())
	require.Equal(t, 62, r.Sent)
	require.Equal(t, 62, r.Delivered+r.Cancelled+r.Replaced) // on a slow machine a cancel may be too late
	require.Equal(t, 2, strings.Count(view.String(), "cancelled 4 records by name and replaced 1"))
	require.Contains(t, view.String(), "SIGKILL")
	require.Contains(t, view.String(), "restarted")
	require.NotContains(t, view.String(), "\x1b", "no terminal")
}

func TestExactlyOnceDemoHasNoDuplicates(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	var view output

	r, err := demo.Run(ctx, demo.Options{Binary: binary, Records: 200, MaxDelay: 3 * time.Second, KillAt: 1700 * time.Millisecond, ExactlyOnce: true, Out: &view})

	require.NoError(t, err, view.String())
	require.True(t, r.ExactlyOnce && r.Kept(), "%+v %s", r, view.String())
	require.Equal(t, 200, r.Delivered)
	require.Contains(t, view.String(), "SIGKILL")
}

func TestDemoReportsEarlySchedulerExit(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // a failed demo leaves its log behind

	_, err := demo.Run(t.Context(), demo.Options{Binary: "/bin/false", Records: 1, MaxDelay: time.Second, KillAt: time.Second, Out: io.Discard})

	require.ErrorContains(t, err, "the scheduler exited before delivering a record")
	require.ErrorContains(t, err, "exit status 1")
}

func TestDemoCanBeInterrupted(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	require.NoError(t, err)
	for name, run := range map[string]func(context.Context, io.Writer) error{
		"delays": func(ctx context.Context, out io.Writer) error {
			_, err := demo.Run(ctx, demo.Options{Binary: binary, Records: 10, MaxDelay: time.Minute, KillAt: time.Minute, Out: out})
			return err
		},
		"retries": func(ctx context.Context, out io.Writer) error {
			_, err := demo.RunRetry(ctx, demo.RetryOptions{Binary: binary, Payments: 10, Pace: time.Minute, Ladder: []time.Duration{time.Minute}, Out: out})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())

			require.EqualError(t, run(ctx, &interrupter{cancel: cancel}), "interrupted")
		})
	}
}

// interrupter is a writer that cancels a context when it is written to.
type interrupter struct{ cancel context.CancelFunc }

func (i *interrupter) Write(p []byte) (int, error) {
	i.cancel()
	return len(p), nil
}

func TestRetryDemoChargesEveryPayment(t *testing.T) {
	t.Parallel()
	binary, err := os.Executable()
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 2*testTimeout)
	defer cancel()
	var view output

	r, err := demo.RunRetry(ctx, demo.RetryOptions{
		Binary: binary, Payments: 20, Pace: 20 * time.Millisecond, Ladder: []time.Duration{100 * time.Millisecond, 200 * time.Millisecond, 500 * time.Millisecond, time.Second},
		OutageAfter: 5, Outage: 300 * time.Millisecond, Out: &view, OpenDesk: openDemoDLQ, ShowGroups: showDemoGroups,
	})

	require.NoError(t, err, view.String())
	require.True(t, r.Kept(), "%+v %s", r, view.String())
	require.Equal(t, 20, r.Charged)
	require.Equal(t, r.Replayed, len(r.DeadLetters))
	dead := map[string]demo.DeadLetter{}
	for _, d := range r.DeadLetters {
		dead[d.Payment] = d
	}
	require.Equal(t, "NON_RETRYABLE", dead["payment-08"].Reason, "%+v", dead)
	require.Contains(t, dead["payment-08"].Error, "stolen")
	require.Equal(t, "MAX_RETRY_EXCEEDED", dead["payment-12"].Reason, "%+v", dead)
	require.Equal(t, "DESERIALIZE_FAILED", dead["payment-16"].Reason, "%+v", dead)
	require.Contains(t, view.String(), "the provider is back")
	require.Contains(t, view.String(), "cardDeclined: the card was reported stolen (NON_RETRYABLE)")
	require.Contains(t, view.String(), "3 of 3 sent again")
	require.NotContains(t, view.String(), "\x1b", "no terminal")
}

func TestRetryDemoReportsEarlySchedulerExit(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()) // a failed demo leaves its log behind

	_, err := demo.RunRetry(t.Context(), demo.RetryOptions{Binary: "/bin/false", Payments: 1, Pace: time.Second, Ladder: []time.Duration{time.Second}, Out: io.Discard})

	require.ErrorContains(t, err, "the scheduler exited before")
	require.ErrorContains(t, err, "exit status 1")
}

func TestRetryDemoPrintsCountsAndPassOrFail(t *testing.T) {
	t.Parallel()
	good := demo.RetryResult{
		Payments: 50, Charged: 50, ByRetries: []int{40, 0, 9}, Replayed: 1, Again: 1,
		DeadLetters: []demo.DeadLetter{{Payment: "payment-08", Reason: "NON_RETRYABLE", Failures: 1, Error: "the card was\x1b[2J stolen"}},
	}
	var b bytes.Buffer
	require.NoError(t, printDemoRetry(&b, good))
	for _, want := range []string{
		`payment-08   NON_RETRYABLE  1         the card was\u001b[2J stolen`,
		"50        50       40       0        9        1         0     0     0",
		"charged exactly once", "1 records were duplicated",
	} {
		require.Contains(t, b.String(), want)
	}
	bad := good
	bad.Charged, bad.Lost = 49, 1
	b.Reset()
	require.NoError(t, printDemoRetry(&b, bad))
	require.Contains(t, b.String(), "FAILED")
}

func TestDemoPrintsCountsAndPassOrFail(t *testing.T) {
	t.Parallel()
	good := demo.Result{Sent: 310, Delivered: 250, Cancelled: 50, Replaced: 10, P50: 5 * time.Millisecond, P99: 12 * time.Millisecond, Max: 20 * time.Millisecond, Outage: 40, OutageLate: 1100 * time.Millisecond}
	bad := demo.Result{Sent: 300, Delivered: 299, Lost: 1}
	var b bytes.Buffer

	require.NoError(t, printDemo(&b, good))
	for _, want := range []string{"310   250        50         10        0     0      0           5 ms      12 ms     20 ms", "Nothing was lost, early or repeated", "40 records fell due", "1.1s late"} {
		require.Contains(t, b.String(), want)
	}
	b.Reset()
	require.NoError(t, printDemo(&b, bad))
	require.Contains(t, b.String(), "FAILED")
	b.Reset()
	require.NoError(t, printDemo(&b, demo.Result{Sent: 300, Delivered: 300, Unwanted: 3}))
	require.Contains(t, b.String(), "FAILED: 3 cancelled or replaced records arrived")
	b.Reset()
	repeated := demo.Result{Sent: 300, Delivered: 300, Duplicates: 2}
	require.False(t, repeated.Kept())
	require.NoError(t, printDemo(&b, repeated))
	require.Contains(t, b.String(), "FAILED: 2 records arrived twice")
	b.Reset()
	require.NoError(t, safejson.Encode(&b, good))
	var again demo.Result
	require.NoError(t, json.Unmarshal(b.Bytes(), &again))
	require.Equal(t, good, again)
}
