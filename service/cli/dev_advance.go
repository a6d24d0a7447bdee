package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/dev/testclock"
)

func newDevAdvance() *cobra.Command {
	var (
		settings          *command.Config
		tokenFile, output string
		timeout           time.Duration
	)
	c := &cobra.Command{
		Use:   "advance DURATION|TIME",
		Short: "Move the test clock forward and send what is due",
		Long: `Move the clock of "scheduler dev --test-clock" forward, by a duration or to a time. Records,
cancels, deadlines and the runs of schedules take effect in due order. The command returns when all
that is due is in its target. With 0s it only waits for that.

The exit code is 1 if something is due and blocked, such as a paused target. The clock has then
moved all the same.`,
		Example: `  scheduler dev advance 30m -c dev-config.yaml
  scheduler dev advance 2030-01-31T12:00:00Z -c dev-config.yaml
  scheduler dev advance 7d -c dev-config.yaml -o json`,
		Args: command.Args(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			ctx, cancel := command.Context(c, timeout)
			defer cancel()
			q, err := devQuery(settings, tokenFile)
			if err != nil {
				return command.Usage(err)
			}
			step, err := parseStep(ctx, q, args[0])
			if err != nil {
				return err
			}
			var result testclock.Result
			if err := admin.CallDev(ctx, q, testclock.Path+"/advance", step, &result); err != nil {
				return err
			}
			if err := printStep(c.OutOrStdout(), &result, output); err != nil {
				return err
			}
			if len(result.Blocked) > 0 {
				return command.ErrReported
			}
			return nil
		},
	}
	settings = command.KeyFlags(c)
	settings.Probe = true
	c.Flags().StringVar(&tokenFile, "token-file", "", "file containing the HTTP token (default: the configured token, or that of the console)")
	c.Flags().DurationVar(&timeout, "timeout", 5*time.Minute, "how long to wait; the step goes on after that")
	command.OutputFlag(c, &output)
	return c
}

// devQuery returns the address and the token of dev. Without a configured token, that is the console's, which is stored beside
// the configuration file.
func devQuery(settings *command.Config, tokenFile string) (admin.HealthQuery, error) {
	q, err := completeQuery(admin.HealthQuery{}, settings, tokenFile)
	if err != nil || q.Token != "" || settings.File == "" {
		return q, err
	}
	if token, err := os.ReadFile(filepath.Join(filepath.Dir(settings.File), testclock.TokenFile)); err == nil { // Otherwise dev refuses the request.
		q.Token = strings.TrimSpace(string(token))
	}
	return q, nil
}

// parseStep reads a duration or a time. A time such as 09:00 is the next one by the test clock.
func parseStep(ctx context.Context, q admin.HealthQuery, text string) (testclock.StepRequest, error) {
	if _, err := notation.Duration(text); err == nil {
		return testclock.StepRequest{By: text}, nil
	}
	if _, err := command.ParseTime(text, time.Now()); err != nil {
		return testclock.StepRequest{}, command.Usagef("cannot advance by or to %q: %w", text, err)
	}
	var clock testclock.Reading
	if err := admin.CallDev(ctx, q, testclock.Path+"/clock", nil, &clock); err != nil {
		return testclock.StepRequest{}, err
	}
	to, err := command.ParseTime(text, time.Now().Add(time.Duration(clock.OffsetMS)*time.Millisecond))
	return testclock.StepRequest{To: to.Format(time.RFC3339Nano)}, err
}

func printStep(w io.Writer, r *testclock.Result, output string) error {
	if output == "json" {
		return safejson.Encode(w, r)
	}
	fmt.Fprintf(w, "it is now %s\n", terminal.Escape(r.Now))
	var sent, blocked [][]string
	for _, s := range r.Sent {
		sent = append(sent, []string{s.Topic, strconv.Itoa(s.Count)})
	}
	for _, b := range r.Blocked {
		blocked = append(blocked, []string{b.Subject, string(b.Reason), b.Detail})
	}
	if len(sent) == 0 {
		fmt.Fprintln(w, "nothing was sent")
	} else if err := terminal.Table(w, []string{"TOPIC", "SENT"}, sent); err != nil {
		return err
	}
	if len(blocked) == 0 {
		return nil
	}
	fmt.Fprintln(w)
	return terminal.Table(w, []string{"BLOCKED", "REASON", "DETAIL"}, blocked)
}
