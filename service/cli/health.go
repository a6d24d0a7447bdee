package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
)

func newHealth() *cobra.Command {
	var (
		q         admin.HealthQuery
		settings  *command.Config
		tokenFile string
		output    string
		strict    bool
		timeout   time.Duration
	)
	c := &cobra.Command{
		Use:   "health",
		Short: "Check whether a running scheduler is ready",
		Long: `Check whether a running scheduler is ready, for example as a probe in an image without curl. The
exit code is 0 if it is ready, and 1 if it is not or does not respond. A scheduler is ready unless
the whole process cannot work. A failing partition, target or dead-letter topic makes it degraded.

The address, certificate and token default to those in the configuration (-c or SCHEDULER_HTTP_...).
Without the token, the response does not list the degraded parts.`,
		Example: `  scheduler health
  scheduler health -c scheduler.yaml
  scheduler health --url http://10.0.0.7:8080 --strict
  scheduler health --url https://orders:8080 --ca-file ca.pem --token-file token
  scheduler health -o json`,
		Args: command.Args(cobra.NoArgs),
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(c.Context(), timeout)
			defer cancel()
			q, err := completeQuery(q, settings, tokenFile)
			if err != nil {
				return command.Usage(err)
			}
			h, err := admin.CheckHealth(ctx, q)
			switch {
			case errors.Is(err, admin.ErrAddress):
				return command.Usagef("--url: %w", err)
			case err != nil:
				return err
			}
			if err := printHealth(c.OutOrStdout(), h, output); err != nil {
				return err
			}
			if !h.Ready || (strict && h.DegradedParts > 0) {
				return command.ErrReported
			}
			return nil
		},
	}
	settings = command.KeyFlags(c)
	settings.Probe = true
	c.Flags().StringVar(&q.URL, "url", "", "scheduler URL (default: http.listen)")
	c.Flags().StringVar(&q.CAFile, "ca-file", "", "CA certificates in PEM format (default: the system's)")
	c.Flags().StringVar(&q.ServerName, "server-name", "", "name to verify in the server certificate (default: the host of --url)")
	c.Flags().StringVar(&tokenFile, "token-file", "", "file containing the HTTP token (default: the configured token)")
	c.Flags().BoolVar(&strict, "strict", false, "exit with 1 if the scheduler is degraded")
	c.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "how long to wait for a response")
	command.OutputFlag(c, &output)
	return c
}

// completeQuery fills in unset flags from the configuration.
func completeQuery(q admin.HealthQuery, settings *command.Config, tokenFile string) (admin.HealthQuery, error) {
	cfg, err := settings.Load()
	if err != nil {
		return q, err
	}
	if tokenFile != "" {
		cfg.HTTP.Token = ""
		cfg.HTTP.TokenFile = tokenFile
	}
	own, err := admin.OwnHealth(cfg)
	if err != nil {
		return q, err
	}
	if q.URL == "" {
		q.URL = own.URL
		q.CertFile = own.CertFile
	}
	q.Token = own.Token
	return q, nil
}

func printHealth(w io.Writer, h admin.Health, output string) error {
	if output == "json" {
		return safejson.Encode(w, h)
	}
	state := "ready"
	switch {
	case !h.Ready:
		state = "not ready: " + terminal.Escape(h.Why)
	case len(h.Degraded) > 0:
		state = "ready, degraded"
	case h.DegradedParts > 0:
		state = fmt.Sprintf("ready, degraded: %d parts (pass --token-file to list them)", h.DegradedParts)
	}
	if _, err := fmt.Fprintln(w, state); err != nil || len(h.Degraded) == 0 {
		return err
	}
	var rows [][]string
	for _, t := range h.Degraded {
		rows = append(rows, []string{t.Reason, t.Subject, t.Detail})
	}
	return terminal.Table(w, []string{"REASON", "SUBJECT", "DETAIL"}, rows)
}
