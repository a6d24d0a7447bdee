// Package pendingcmd implements the scheduler pending commands. They parse flags, call package
// service/pending and print the result.
package pendingcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/config"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

var errInterrupted = errors.New("interrupted")

// New returns the pending command.
func New() *cobra.Command {
	c := command.Group(&cobra.Command{
		Use:   "pending",
		Short: "Find, cancel and reschedule pending records",
		Long: `Find, cancel and reschedule pending records. The commands read the group's commits, its progress
topic and the source topics, so they cover the whole group and need no running scheduler. Use the
scheduler's configuration file: it decides the sources and some due times.`,
		Example: `  scheduler pending list -c scheduler.yaml --key order-42
  scheduler pending cancel -c scheduler.yaml --name close-order-42`,
	})
	c.AddCommand(newList(), newShow(), newStats(), newExport(), newCancel(), newReschedule(), newRelease())
	return c
}

// session holds the pending.Service and the progress line of one running command.
type session struct {
	*pending.Service

	c        *cobra.Command
	config   *config.Config
	progress *terminal.StatusLine
}

// withSession adds the connection flags to c, and sets c.RunE to open a session and pass it to the run callback.
func withSession(c *cobra.Command, run func(s *session, args []string) error) *command.Config {
	flags := command.ClusterFlags(c, command.GroupIDFlag)
	c.RunE = flags.RunE(func(cfg *config.Config, args []string) error {
		service, err := pending.New(cfg, pending.Options{})
		if err != nil {
			return err
		}
		defer service.Close()
		err = run(&session{Service: service, c: c, config: cfg, progress: terminal.NewStatusLine(c.ErrOrStderr())}, args)
		if _, invalid := errors.AsType[*pending.InvalidError](err); invalid {
			return command.Usagef("%w (see %s --help)", err, c.CommandPath())
		}
		return err
	})
	return flags
}

// call runs one request to the pending service and shows its progress. It catches signals only during the request, so
// that Ctrl-C still ends a confirmation prompt.
func call[T any](s *session, request func(context.Context, pending.OnRead) (T, error)) (T, error) {
	ctx, _, release := command.Signals(s.c.Context())
	defer release()
	defer s.progress.Clear()
	v, err := request(ctx, func(read, total int64) {
		s.progress.Show("%s %d of %d offsets read", terminal.Bar(read, total), read, total)
	})
	if err != nil && ctx.Err() != nil {
		err = errInterrupted
	}
	return v, err
}

// printBasis tells the user how out of date the output may be: records sent since the group's last commit still show as pending.
func printBasis(w io.Writer, b *pending.Basis) error {
	age := fmt.Sprintf("Group %s is running and commits every %v. Records sent since its last commit are still shown as pending.",
		b.Group, time.Duration(b.CommitIntervalMS)*time.Millisecond)
	if b.Members == 0 {
		age = fmt.Sprintf("Group %s has no running scheduler.", b.Group)
		if !b.CompleteUpTo.IsZero() {
			age += fmt.Sprintf(" The latest record that its commits cover was due %s.", terminal.Relative(b.CompleteUpTo.Sub(b.At)))
		}
		age += " After a crash, records sent since the last commit are still shown as pending."
	}
	fmt.Fprintf(w, "\n%s\n", terminal.Wrap(age, terminal.TextWidth(w)))
	return terminal.Lines(w, b.Notes...)
}
