package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/verdict"
)

// statusTimeout is the default time limit for reading the group's reports.
const statusTimeout = 30 * time.Second

type statusFlags struct {
	member, output    string
	watch             bool
	interval, timeout time.Duration
	schedules         scheduleNamer
	line              pending.CommandLine
}

func newStatus() *cobra.Command {
	var f statusFlags
	c := &cobra.Command{
		Use:   "status",
		Short: "Show whether the whole group delivers on time, and if not, what to do",
		Long: `Show the verdict that the console and GET /v1/group give: problems with their remedies, pending
records, rates, lateness, what falls due, targets and members. It reads the members' reports from
the status topic, so it works from any machine that reaches Kafka, and writes nothing.

Exit codes:
  0  ok
  1  a problem is known: the verdict is warning or critical
  2  invalid flags or configuration, or no such member
  3  unknown: Kafka, the status topic or a member's report is missing, and no problem is known

--watch redraws a terminal. In a pipe it prints when the verdict or its problems change, and once a
minute; with -o json it prints one line at every interval. It keeps running while Kafka is down,
and exits with the code of its last verdict.`,
		Example: `  scheduler status -c scheduler.yaml
  scheduler status --brokers kafka:9092 --group-id delay-scheduler --watch
  scheduler status -c scheduler.yaml --member scheduler-0 -o json`,
		Args: command.Args(cobra.NoArgs),
	}
	s := command.ClusterFlags(c, command.GroupIDFlag).TopicFlag()
	c.Flags().StringVar(&f.member, "member", "", "show only the member with this name or id")
	command.NotEmpty(c, "member")
	c.Flags().BoolVarP(&f.watch, "watch", "w", false, "keep showing the status until interrupted")
	c.Flags().DurationVar(&f.interval, "interval", status.Interval, "time between two updates of --watch")
	c.Flags().DurationVar(&f.timeout, "timeout", statusTimeout, "how long to wait for Kafka's first answer before the verdict is unknown")
	command.OutputFlag(c, &f.output)
	c.RunE = s.RunE(func(cfg *config.Config, _ []string) error {
		f.schedules.config = cfg
		f.line = command.Line(c)
		switch {
		case f.timeout <= 0:
			return command.Usagef("--timeout is %s, must be above 0", f.timeout)
		case f.interval < 100*time.Millisecond:
			return command.Usagef("--interval is %s, must be at least 100ms", f.interval)
		case !f.watch && c.Flags().Changed("interval"):
			return command.Usagef("--interval needs --watch")
		case f.watch:
			return f.follow(c, cfg)
		}
		ctx, cancel := command.Context(c, f.timeout)
		defer cancel()
		d, err := verdict.Describe(readGroup(ctx, cfg), f.member, verdict.Observer{Trusted: true})
		if err != nil {
			return command.Usagef("--member: %w", err)
		}
		f.schedules.name(ctx, d)
		if f.output == "json" {
			err = safejson.Encode(c.OutOrStdout(), d)
		} else {
			_, err = io.WriteString(c.OutOrStdout(), formatStatus(d, terminal.TextWidth(c.OutOrStdout()), f.line))
		}
		if err != nil {
			return err
		}
		return statusExit(d)
	})
	return c
}

// readGroup returns the view of the group. If Kafka cannot be read, the view says so.
func readGroup(ctx context.Context, cfg *config.Config) *status.View {
	v, err := status.Read(ctx, cfg)
	if err != nil {
		return &status.View{Group: cfg.Group.ID, Now: wall.Now(), Unreachable: err.Error()}
	}
	return v
}

func statusExit(d *verdict.Document) error {
	switch d.Verdict {
	case verdict.OK.Name():
		return nil
	case verdict.Unknown.Name():
		return command.ErrUnknown
	}
	return command.ErrReported
}

// follow runs --watch until a signal.
func (f *statusFlags) follow(c *cobra.Command, cfg *config.Config) error {
	reader := status.NewReader(cfg, nil)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, _, release := command.Signals(c.Context())
	defer release()
	running.Go(func() { reader.Run(ctx) })
	return f.watchSource(ctx, reader, c.OutOrStdout())
}

func (f *statusFlags) watchSource(ctx context.Context, source status.Source, w io.Writer) error {
	const loadingPoll = 50 * time.Millisecond
	for end := time.Now().Add(f.timeout); source.View(ctx).Loading && time.Now().Before(end) && wait.Sleep(ctx, loadingPoll); {
	}
	out := statusWatcher{w: w, json: f.output == "json", line: f.line}
	exit := command.ErrUnknown
	seen := false
	for ; ctx.Err() == nil; wait.Sleep(ctx, f.interval) {
		v := source.View(ctx)
		if ctx.Err() != nil {
			break // Do not print this view: it may show errors that Ctrl-C itself has caused.
		}
		d, err := verdict.Describe(v, f.member, verdict.Observer{Trusted: true})
		if errors.Is(err, verdict.ErrNoMember) && seen {
			d = verdict.Absent(v, f.member) // Keep watching: the member may come back after a restart.
		} else if err != nil {
			return command.Usagef("--member: %w", err)
		}
		f.schedules.name(ctx, d)
		seen = seen || len(d.Members) > 0
		if err := out.show(d, time.Now()); err != nil {
			return err
		}
		exit = statusExit(d)
	}
	return exit
}

// statusWatcher prints the updates of --watch.
type statusWatcher struct {
	w    io.Writer
	json bool
	line pending.CommandLine

	printed time.Time
	gist    []byte // a summary of the last output, without numbers; in a pipe, a change to it triggers new output
}

func (s *statusWatcher) show(d *verdict.Document, now time.Time) error {
	if s.json {
		var line bytes.Buffer
		encoder := json.NewEncoder(&line)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(d); err != nil {
			return err
		}
		_, err := s.w.Write(safejson.Escape(line.Bytes()))
		return err
	}
	text := formatStatus(d, terminal.TextWidth(s.w), s.line)
	if terminal.IsTerminal(s.w) {
		return terminal.Redraw(s.w, text)
	}
	gist := []byte(d.Verdict + d.Title)
	for _, p := range d.Problems {
		gist = fmt.Append(gist, p.Reason, p.Remedy, p.Members) // Leave out p.Title, whose counts change all the time.
	}
	if bytes.Equal(gist, s.gist) && now.Sub(s.printed) < time.Minute {
		return nil
	}
	s.gist = gist
	s.printed = now
	_, err := fmt.Fprintln(s.w, text)
	return err
}
