package dlq

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
)

func TestMain(m *testing.M) { testleak.Main(m) }

// fakeBackend returns canned results and records its calls.
type fakeBackend struct {
	deadletter.Operations
	groups    []deadletter.Group
	incidents []deadletter.Incident
	detail    deadletter.DetailView
	stats     deadletter.Stats
	plan      deadletter.Plan
	replay    deadletter.Replay
	steps     []deadletter.Replay // progress updates of a replay
	err       error
	failure   error // returned only by Replay and Resume

	options admin.DLQOptions
	filters []deadletter.Filter
	changes []deadletter.Change
	request deadletter.Request
	resumed string
	silence time.Time
	closed  int
}

func (d *fakeBackend) open(_ context.Context, _ *config.Config, o admin.DLQOptions, _ *zap.Logger) (deadletter.Operations, error) {
	d.options = o
	return d, nil
}

func (d *fakeBackend) Groups(_ context.Context, f deadletter.Filter, states []deadletter.GroupState) ([]deadletter.Group, error) {
	d.filters = append(d.filters, f)
	return d.groups, d.err
}

func (d *fakeBackend) List(_ context.Context, f deadletter.Filter, o deadletter.Order) (deadletter.Listing, error) {
	d.filters = append(d.filters, f)
	all := d.incidents
	for o.After != "" && len(all) > 0 && all[0].Position.String() != o.After {
		all = all[1:]
	}
	if len(all) <= o.Most {
		return deadletter.Listing{Incidents: all}, d.err
	}
	return deadletter.Listing{Incidents: all[:o.Most], Next: all[o.Most].Position.String()}, d.err
}

func (d *fakeBackend) Count(_ context.Context, f deadletter.Filter) (int64, error) {
	d.filters = append(d.filters, f)
	return int64(len(d.incidents)), d.err
}

func (d *fakeBackend) Stats(_ context.Context, f deadletter.Filter) (deadletter.Stats, error) {
	d.filters = append(d.filters, f)
	return d.stats, d.err
}

func (d *fakeBackend) Change(_ context.Context, c deadletter.Change) (deadletter.Changed, error) {
	d.changes = append(d.changes, c)
	return deadletter.Changed{Incidents: int64(len(d.incidents)), Groups: int64(len(d.groups))}, d.err
}

func (d *fakeBackend) Silence(_ context.Context, _ []deadletter.GroupID, until time.Time, _, _ string) error {
	d.silence = until
	return d.err
}

func (d *fakeBackend) Show(context.Context, delay.Position) (deadletter.DetailView, error) {
	return d.detail, d.err
}

func (d *fakeBackend) ShowEach(ctx context.Context, all []deadletter.Incident, take func(deadletter.DetailView) error) error {
	for _, i := range all {
		shown, err := d.Show(ctx, i.Position)
		if err == nil {
			err = take(shown)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *fakeBackend) CheckIngest(context.Context) deadletter.IngestStatus {
	return deadletter.IngestStatus{State: deadletter.IngestCurrent}
}

func (d *fakeBackend) Retries(context.Context, *deadletter.Replay) deadletter.Retries {
	return deadletter.Retries{}
}

func (d *fakeBackend) Plan(_ context.Context, r deadletter.Request) (deadletter.Plan, error) {
	d.request = r
	return d.plan, d.err
}

func (d *fakeBackend) Replay(ctx context.Context, r deadletter.Request, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	d.request = r
	return d.run(ctx, watch)
}

func (d *fakeBackend) Resume(ctx context.Context, id string, _ bool, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	d.resumed = id
	return d.run(ctx, watch)
}

func (d *fakeBackend) run(_ context.Context, watch func(deadletter.Replay)) (deadletter.Replay, error) {
	for _, s := range d.steps {
		watch(s)
	}
	return d.replay, errors.Join(d.err, d.failure)
}

func (d *fakeBackend) Replays(context.Context, int) ([]deadletter.Replay, error) {
	return []deadletter.Replay{d.replay}, d.err
}

func (d *fakeBackend) ReplayOf(context.Context, string) (deadletter.Replay, error) {
	return d.replay, d.err
}

func (d *fakeBackend) Close() error {
	d.closed++
	return nil
}

// dlq runs a "scheduler dlq" command against the fake backend. The test binary's path is replaced by "scheduler" in the output.
func dlq(t *testing.T, d *fakeBackend, args ...string) testcli.Result {
	t.Helper()
	var out, errOut strings.Builder
	root := command.Root(&cobra.Command{Use: "scheduler"})
	root.SetIn(strings.NewReader(""))
	root.SetOut(&out)
	root.SetErr(&errOut)
	root.AddCommand(New("dev", d.open))
	code := command.Execute(t.Context(), root, append([]string{"dlq"}, args...), &errOut)
	plain := func(o *strings.Builder) string { return strings.ReplaceAll(o.String(), os.Args[0], "scheduler") }
	return testcli.Result{Code: code, Stdout: plain(&out), Stderr: plain(&errOut)}
}

// anIncident returns a dead letter of the given age.
func anIncident(offset int64, ago time.Duration) deadletter.Incident {
	return deadletter.Incident{
		Position: delay.Position{Topic: "payments-dlq", Offset: offset}, Group: "3f2a91c05b7d1e22", State: deadletter.Open,
		Died: time.Now().Add(-ago), Key: []byte("order-17"), Size: 312, Reason: "MAX_RETRY_EXCEEDED",
		Class: "com.example.pay.TimeoutException", Message: "no answer from 10.0.0.7:443 after 3000 ms", Attempts: 5,
		Born: delay.Position{Topic: "payments", Partition: 3, Offset: 1042},
	}
}

func someGroups(now time.Time) []deadletter.Group {
	return []deadletter.Group{
		{
			ID: "3f2a91c05b7d1e22", Topic: "payments-dlq", Reason: "MAX_RETRY_EXCEEDED", Class: "com.example.pay.TimeoutException",
			Pattern: "no answer from <address> after <n> ms", State: deadletter.GroupOpen, First: now.Add(-3*time.Hour - time.Minute),
			Last: now.Add(-12500 * time.Millisecond), Count: 230, Open: 214, Keys: 201, Rate: 180,
		},
		{
			ID: "9b1c07de00112233", Topic: "orders-dlq", Reason: "MALFORMED_HEADER", Pattern: "delay-ms is <text>: want digits",
			State: deadletter.GroupAcknowledged, First: now.Add(-26*time.Hour - time.Minute), Last: now.Add(-25*time.Hour - time.Minute),
			Count: 12, Open: 12, Keys: 1, By: "ann", Note: "OPS-1204",
		},
	}
}

// requireTable compares two tables, ignoring the spaces at the ends of lines.
func requireTable(t *testing.T, want, got string) {
	t.Helper()
	var lines []string
	for line := range strings.Lines(got) {
		lines = append(lines, strings.TrimRight(line, " \n"))
	}
	require.Equal(t, strings.Trim(want, "\n"), strings.Trim(strings.Join(lines, "\n"), "\n"))
}
