package pendingcmd

import (
	"context"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/maxprocs"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/export"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/pending"
)

func newExport() *cobra.Command {
	var flags export.Flags
	c := &cobra.Command{
		Use:   "export",
		Short: "Export pending records as JSON Lines or CSV",
		Long: `Export the records that "pending list" shows, as JSON Lines or CSV. They are written as they are read:
each partition in offset order, not by due time. --limit stops the reading. Nothing is changed.

Payloads are exported only with --records. It writes each key, headers and value as "pending show -o json"
does. That is not a backup: credentials in headers and what dead_letters.mask covers are hidden, and long
values are truncated. A warning counts them.

` + filterHelp,
		Example: `  scheduler pending export -c scheduler.yaml --file pending.csv
  scheduler pending export --header tenant=acme --records --file acme.jsonl`,
		Args: command.Args(cobra.NoArgs),
	}
	filter := addFilter(c)
	flags.Add(c)
	withSession(c, func(s *session, _ []string) (err error) {
		q := pending.ExportQuery{Records: flags.Records}
		if q.Filter, err = filter.parse(wall.Now()); err != nil {
			return err
		}
		if err := flags.Resolve(c); err != nil {
			return err
		}
		return s.export(q, &flags)
	})
	return c
}

func (s *session) export(q pending.ExportQuery, flags *export.Flags) error {
	defer maxprocs.FollowHeap()()
	var basis pending.Basis
	n, err := export.Write(s.c, flags, export.Source[pending.Exported]{
		Noun: "pending record", OwnProgress: true,
		Each: func(take func(*pending.Exported) error) (err error) {
			basis, err = call(s, func(ctx context.Context, tell pending.OnRead) (pending.Basis, error) {
				return s.Export(ctx, q, take, tell)
			})
			return err
		},
		Metadata: func(e *pending.Exported) any { return &e.Record },
		Content: func(e *pending.Exported) export.Content {
			return export.Content{Key: e.Key, Value: e.Value, Headers: e.Headers, Gone: e.Gone}
		},
		Head:  recordHead,
		Cells: func(e *pending.Exported) []string { return recordCells(&e.Record) },
	})
	if err != nil {
		return err
	}
	notes := basis.Notes
	if n == 0 {
		notes = append(notes, "no pending record matches")
	}
	return terminal.Lines(s.c.ErrOrStderr(), notes...)
}
