package dlq

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

func newExport(open Opener) *cobra.Command {
	var (
		d            backendFlags
		s            filterFlags
		file, output string
		records      bool
		limit        int
	)
	c := &cobra.Command{
		Use:   "export [GROUP... | RECORD... | TOPIC...]",
		Short: "Export dead letters as JSON Lines or CSV",
		Long: `Export dead letters as JSON Lines or CSV, newest first. With --scan they are written as they are read:
each partition oldest first, and --limit stops the reading.

Payloads are exported only with --records. It reads each key, headers and value from the topic and
writes them as "dlq show -o json" does. That is not a backup: credentials in headers and what
dead_letters.mask covers are hidden, and long values are truncated. A warning counts them.

` + filterHelp,
		Example: `  scheduler dlq export -c scheduler.yaml --since 24h --file dead.jsonl
  scheduler dlq export payments-dlq --file dead.csv
  scheduler dlq export 3f2a91c0 --records --limit 100`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	c.Flags().StringVarP(&file, "file", "f", "", "file to write (default: standard output)")
	c.Flags().BoolVar(&records, "records", false, "include each record's key, headers and value")
	command.LimitFlag(c, &limit, 0, "maximum number to export")
	c.Flags().StringVarP(&output, "output", "o", "json", "output format: json (one object per line) or csv; a --file that ends in .csv selects csv")
	command.Choices(c, "output", "json", "csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		if !c.Flags().Changed("output") && command.FileFormat(file) == "csv" {
			output = "csv"
		}
		f, err := s.filter(args, d.o.Scan, wall.Now())
		switch {
		case err != nil:
			return err
		case output != "json" && output != "csv":
			return command.Usagef("--output is %q, must be json or csv", output)
		case records && output == "csv":
			return command.Usagef("--records requires -o json: CSV has no columns for headers and values")
		}
		if err := command.CheckFileFormat("file", file, output); err != nil {
			return err
		}
		var left omitted
		defer left.warn(c.ErrOrStderr())
		return d.with(c, func(ctx context.Context, backend deadletter.Operations) error {
			found := false
			err := d.exportTo(c, file, func(w io.Writer, count func()) error {
				each := func(write func(*deadletter.DetailView) error) error {
					return d.eachLetter(ctx, backend, f, limit, records, func(e deadletter.DetailView) error {
						if err := write(&e); err != nil {
							return err
						}
						found = true
						count()
						return nil
					})
				}
				switch {
				case output == "csv":
					return exportCSV(w, each)
				case records:
					return each(func(e *deadletter.DetailView) error {
						left.add(e)
						return writeLine(w, e)
					})
				}
				return each(func(e *deadletter.DetailView) error { return writeLine(w, &e.Incident) })
			})
			if err == nil && !found {
				explainMiss(ctx, c, backend, f)
			}
			return err
		})
	}
	return c
}

func (d *backendFlags) exportTo(c *cobra.Command, file string, write func(w io.Writer, count func()) error) error {
	if file == "" {
		_, err := d.writeWithProgress(c, c.OutOrStdout(), write)
		return err
	}
	// Dead letters may hold sensitive data, so only the owner can read the file.
	to, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("--file: %w", err)
	}
	n, err := d.writeWithProgress(c, to, write)
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.ErrOrStderr(), "%s written to %s\n", terminal.Count(n, "dead letter"), file)
	return err
}

func (d *backendFlags) writeWithProgress(c *cobra.Command, to io.Writer, write func(w io.Writer, count func()) error) (n int, err error) {
	p := terminal.NewProgress(c.ErrOrStderr())
	w := bufio.NewWriter(to)
	err = write(w, func() {
		n++
		if !d.o.Scan { // A scan draws its own progress.
			p.Show("%d written", n)
		}
	})
	p.Clear()
	if err := errors.Join(err, w.Flush()); err != nil {
		return n, fmt.Errorf("after %s: %w", terminal.Count(n, "dead letter"), err)
	}
	return n, nil
}

// csvRows is how many rows are written at once, because terminal.CSV flushes.
const csvRows = 100

func exportCSV(w io.Writer, each func(write func(*deadletter.DetailView) error) error) error {
	rows := [][]string{incidentHead}
	err := each(func(e *deadletter.DetailView) error {
		rows = append(rows, incidentCells(&e.Incident))
		if len(rows) < csvRows {
			return nil
		}
		full := rows
		rows = nil
		return terminal.CSV(w, nil, full)
	})
	if err != nil {
		return err
	}
	return terminal.CSV(w, nil, rows)
}

func writeLine(w io.Writer, line any) error {
	text, err := json.Marshal(line)
	if err != nil {
		return err
	}
	_, err = w.Write(append(safejson.Escape(text), '\n'))
	return err
}
