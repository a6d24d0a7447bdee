package cli

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/terminal"
)

func TestPendingFilterTimeWithoutDateMeansToday(t *testing.T) {
	t.Parallel()
	brokers := broker(t, "orders-delay")
	run := pendingOn(t, brokers)
	produceTo(t, brokers, delayed("k", "n", 2*time.Hour))
	midday := time.FixedZone("", (12-time.Now().UTC().Hour())*3600) // It is midday in this zone, so the date cannot change during the test.
	past := time.Now().Add(-31 * time.Minute).Truncate(time.Minute)
	text := past.In(midday).Format("15:04 -07:00")

	before := run("cancel", "--due-before", text, "--dry-run")
	require.NotContains(t, before.Stdout, "would change")
	require.Contains(t, before.Stdout, "Due before "+terminal.Timestamp(past))

	from := testcli.RequireOK(t, run("cancel", "--due-from", text, "--dry-run", "-o", "json"))
	require.EqualValues(t, 1, testcli.Parse[changeReport](t, from).Summary.Matched)
	require.Contains(t, from.Stderr, "Due from "+terminal.Timestamp(past))

	require.Contains(t, testcli.RequireOK(t, run("list", "--due-before", text)).Stderr, "note: --due-before has no date; using "+past.In(midday).Format("2006-01-02 15:04"))
}

func TestRescheduleUsesDueTimeShownInPreview(t *testing.T) {
	t.Parallel()
	_, brokers, _ := dev(t, t.TempDir())
	produceTo(t, brokers, delayed("k", "n", 2*time.Hour))

	r := testcli.RequireOK(t, pendingOn(t, brokers)("reschedule", "--due-before", "3h", "--delay", "5h", "--yes", "-o", "json"))

	require.Regexp(t, `Due before \d{4}-\S+, in `, r.Stderr)
	printed := regexp.MustCompile(`New due time: (\S+),`).FindStringSubmatch(r.Stderr)
	require.NotNil(t, printed, r.Stderr)
	require.Equal(t, printed[1], terminal.Timestamp(testcli.Parse[changeReport](t, r).Results[0].NewDue))
}
