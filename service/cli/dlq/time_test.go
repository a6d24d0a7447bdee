package dlq

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

func newFilterFlags(since, until string) *filterFlags {
	return &filterFlags{since: since, until: until, stderr: func() io.Writer { return io.Discard }}
}

func TestFilterTimeWithoutDateMeansToday(t *testing.T) {
	now := time.Date(2026, 3, 4, 15, 31, 0, 0, time.UTC)

	f, err := newFilterFlags("15:00 UTC", "16:00 UTC").filter(nil, false, now)

	require.NoError(t, err)
	require.Equal(t, now.Add(-31*time.Minute), f.Since)
	require.Equal(t, now.Add(29*time.Minute), f.Until)
}

func TestReplayAndDiscardPrintRelativeFilterTimesAsAbsolute(t *testing.T) {
	for _, output := range []string{"table", "json"} {
		d := &fakeBackend{plan: deadletter.Plan{Total: 1}}
		r := testcli.RequireOK(t, dlq(t, d, "replay", "a-dlq", "--since", "2h", "--until", "1h", "--dry-run", "-o", output))
		f := d.request.Filter
		require.Contains(t, r.Stdout+r.Stderr, "since "+terminal.Timestamp(f.Since)+", before "+terminal.Timestamp(f.Until))
	}

	d := &fakeBackend{}
	r := testcli.RequireOK(t, dlq(t, d, "discard", "a-dlq", "--until", "1h"))
	require.Equal(t, d.filters[0].Until, d.changes[0].Filter.Until, "counted and changed")
	require.Contains(t, r.Stdout, "before "+terminal.Timestamp(d.changes[0].Filter.Until))
}
