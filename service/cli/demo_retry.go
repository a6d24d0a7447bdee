package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/dlq"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/dev/demo"
)

const (
	demoPayments    = 50
	demoPace        = 120 * time.Millisecond
	demoOutageAfter = 12 // the outage begins after this many payments are charged
	demoOutage      = 3 * time.Second
	demoPause       = 3 * time.Second
)

// demoBackoff lists the demo's retry delays. Together they outlast the outage that the demo simulates.
var demoBackoff = []time.Duration{500 * time.Millisecond, time.Second, 2 * time.Second, 4 * time.Second}

func newDemoRetry() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "retry",
		Short: "Run a 20-second demo of retries, dead letters and replay",
		Long: `Run a demo of retries that needs no cluster or configuration. It starts an embedded broker, a
scheduler process and a consumer that charges 50 payments. Some fail temporarily, some permanently,
one cannot be decoded, and the provider is down for 3 s. Failed payments are retried after 0.5, 1, 2
and 4 s, then dead-lettered. The demo shows the error groups, fixes the causes and replays them.

The exit code is 0 only if every payment was charged exactly once and no dead letter is left open.`,
		Example: "  scheduler demo retry\n  scheduler demo retry -o json",
		Args:    command.Args(cobra.NoArgs),
		RunE:    func(c *cobra.Command, _ []string) error { return runDemo(c, output, printDemoRetry, retryDemo) },
	}
	command.OutputFlag(c, &output)
	return c
}

func retryDemo(ctx context.Context, binary string, view io.Writer) (demo.RetryResult, error) {
	return demo.RunRetry(ctx, demo.RetryOptions{
		Binary: binary, Payments: demoPayments, Pace: demoPace, Ladder: demoBackoff, OutageAfter: demoOutageAfter, Outage: demoOutage,
		Reading: demoPause, Out: view, Live: terminal.IsTerminal(view), OpenDesk: openDemoDLQ, ShowGroups: showDemoGroups,
	})
}

// openDemoDLQ opens the incident store in the same way as "scheduler dlq -c file".
func openDemoDLQ(ctx context.Context, file string) (deadletter.Operations, error) {
	c, err := config.Load(file, nil)
	if err != nil {
		return nil, err
	}
	return admin.OpenDLQ(ctx, c, admin.DLQOptions{}, zap.NewNop())
}

func showDemoGroups(w io.Writer, groups []deadletter.Group) error {
	return dlq.PrintGroups(w, groups, time.Now())
}

func printDemoRetry(w io.Writer, r demo.RetryResult) error {
	fmt.Fprintln(w)
	if len(r.DeadLetters) > 0 {
		var rows [][]string
		for _, d := range r.DeadLetters {
			rows = append(rows, []string{d.Payment, d.Reason, strconv.Itoa(d.Failures), d.Error})
		}
		if err := terminal.Table(w, []string{"DEAD LETTER", "REASON", "FAILURES", "LAST ERROR"}, rows); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	head := []string{"PAYMENTS", "CHARGED"}
	row := []string{strconv.Itoa(r.Payments), strconv.Itoa(r.Charged)}
	for retries, n := range r.ByRetries {
		name := "AT ONCE"
		if retries > 0 {
			name = "RETRY " + strconv.Itoa(retries)
		}
		head = append(head, name)
		row = append(row, strconv.Itoa(n))
	}
	head = append(head, "REPLAYED", "LEFT", "LOST", "TWICE")
	row = append(row, strconv.Itoa(r.Replayed), strconv.Itoa(r.Open), strconv.Itoa(r.Lost), strconv.Itoa(r.Twice))
	if err := terminal.Table(w, head, [][]string{row}); err != nil {
		return err
	}
	verdict := "Every payment was charged exactly once, and no dead letter is left."
	if !r.Kept() {
		verdict = "FAILED: a payment was not charged exactly once, or a dead letter is still open."
	}
	fmt.Fprintf(w, "\n%s\n", verdict)
	if r.Again > 0 {
		fmt.Fprintf(w, "%d records were duplicated; the provider did not charge them again.\n", r.Again)
	}
	return nil
}
