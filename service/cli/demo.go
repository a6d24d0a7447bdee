package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/dev/demo"
)

const (
	demoRecords      = 300
	demoMaxDelay     = 12 * time.Second
	demoKillAt       = 5 * time.Second
	demoCancels      = 50
	demoReplacements = 10
)

func newDemo() *cobra.Command {
	var (
		output      string
		exactlyOnce bool
	)
	c := &cobra.Command{
		Use:   "demo",
		Short: "Run a 20-second demo of delayed delivery across a crash",
		Long: `Run a 20-second demo that needs no cluster or configuration. It starts an embedded broker and a
scheduler process, sends 300 records with delays of 0 to 12 s, and kills and restarts the scheduler
after 5 s. It cancels 50 of the records and replaces 10, half of them while the scheduler is down.
The exit code is 0 only if no record was lost, early or repeated, and no cancelled or replaced one
arrived.

After the crash, the scheduler reads its targets and leaves out what they have. With --exactly-once
it sends in transactions instead. A read_committed consumer does the counting.`,
		Example: "  scheduler demo\n  scheduler demo --exactly-once\n  scheduler demo -o json",
		Args:    command.Args(cobra.NoArgs),
		RunE:    func(c *cobra.Command, _ []string) error { return runDemo(c, output, printDemo, delayDemo(exactlyOnce)) },
	}
	c.Flags().BoolVar(&exactlyOnce, "exactly-once", false, "run the scheduler with delivery: exactly-once")
	command.OutputFlag(c, &output)
	c.AddCommand(newDemoRetry())
	return c
}

func delayDemo(exactlyOnce bool) func(context.Context, string, io.Writer) (demo.Result, error) {
	return func(ctx context.Context, binary string, view io.Writer) (demo.Result, error) {
		return demo.Run(ctx, demo.Options{
			Binary: binary, Records: demoRecords, MaxDelay: demoMaxDelay, KillAt: demoKillAt,
			Cancels: demoCancels, Replacements: demoReplacements, ExactlyOnce: exactlyOnce,
			Out: view, Live: terminal.IsTerminal(view),
		})
	}
}

// runDemo runs a demo and prints its result. It fails if a guarantee was violated.
func runDemo[R interface{ Kept() bool }](
	c *cobra.Command, output string, print func(io.Writer, R) error, run func(ctx context.Context, binary string, view io.Writer) (R, error),
) error {
	binary, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the scheduler binary: %w", err)
	}
	view := command.MessageWriter(c, output)
	connected, stop := command.UntilHangup(c.Context()) // The demo's scheduler logs to a file, so it would outlive a closed terminal.
	defer stop()
	ctx, _, release := command.Signals(connected)
	defer release()
	result, err := run(ctx, binary, view)
	if err != nil {
		return err
	}
	if output == "json" {
		err = safejson.Encode(c.OutOrStdout(), result)
	} else {
		err = print(view, result)
	}
	if err == nil && !result.Kept() {
		return command.ErrReported
	}
	return err
}

func printDemo(w io.Writer, r demo.Result) error {
	fmt.Fprintln(w)
	head := []string{"SENT", "DELIVERED", "CANCELLED", "REPLACED", "LOST", "EARLY", "DUPLICATES", "P50 LATE", "P99 LATE", "MAX LATE"}
	row := []string{
		strconv.Itoa(r.Sent), strconv.Itoa(r.Delivered), strconv.Itoa(r.Cancelled), strconv.Itoa(r.Replaced),
		strconv.Itoa(r.Lost), strconv.Itoa(r.Early), strconv.Itoa(r.Duplicates),
		milliseconds(r.P50), milliseconds(r.P99), milliseconds(r.Max),
	}
	if err := terminal.Table(w, head, [][]string{row}); err != nil {
		return err
	}
	verdict := "Nothing was lost, early or repeated, and no cancelled or replaced record arrived."
	switch {
	case r.Unwanted > 0:
		verdict = fmt.Sprintf("FAILED: %d cancelled or replaced records arrived.", r.Unwanted)
	case r.Duplicates > 0:
		verdict = fmt.Sprintf("FAILED: %d records arrived twice.", r.Duplicates)
	case !r.Kept():
		verdict = "FAILED: records were lost or delivered early."
	}
	fmt.Fprintf(w, "\n%s\n", verdict)
	if r.Outage > 0 {
		fmt.Fprintf(w, "%d records fell due while the scheduler was down. They were sent after the restart, at most\n%v late. The percentiles exclude them.\n",
			r.Outage, r.OutageLate.Round(10*time.Millisecond))
	}
	return nil
}

func milliseconds(d time.Duration) string {
	return strconv.FormatInt(d.Round(time.Millisecond).Milliseconds(), 10) + " ms"
}
