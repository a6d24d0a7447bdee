package dlq

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
	"delay-scheduler/deadletter"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cli/command"
	"delay-scheduler/internal/cli/terminal"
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
		Long: `Export dead letters as JSON Lines or CSV, newest first.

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
			err := exportTo(c, file, func(w io.Writer, progress func()) error {
				count := func() {
					found = true
					progress()
				}
				if output == "csv" {
					return d.exportCSV(ctx, w, backend, f, limit, count)
				}
				return d.exportLines(ctx, w, backend, f, limit, records, &left, count)
			})
			if err == nil && !found {
				explainMiss(ctx, c, backend, f)
			}
			return err
		})
	}
	return c
}

func exportTo(c *cobra.Command, file string, write func(w io.Writer, count func()) error) error {
	if file == "" {
		_, err := writeWithProgress(c, c.OutOrStdout(), write)
		return err
	}
	// Dead letters may hold sensitive data, so only the owner can read the file.
	to, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("--file: %w", err)
	}
	n, err := writeWithProgress(c, to, write)
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.ErrOrStderr(), "%s written to %s\n", terminal.Count(n, "dead letter"), file)
	return err
}

func writeWithProgress(c *cobra.Command, to io.Writer, write func(w io.Writer, count func()) error) (n int, err error) {
	p := terminal.NewProgress(c.ErrOrStderr())
	w := bufio.NewWriter(to)
	err = write(w, func() {
		n++
		p.Show("%d written", n)
	})
	p.Clear()
	if err := errors.Join(err, w.Flush()); err != nil {
		return n, fmt.Errorf("after %s: %w", terminal.Count(n, "dead letter"), err)
	}
	return n, nil
}

func (d *backendFlags) exportCSV(ctx context.Context, w io.Writer, backend deadletter.Operations, f deadletter.Filter, limit int, count func()) error {
	head := incidentHead
	return d.eachPage(ctx, backend, f, limit, func(page deadletter.Listing) error {
		for range page.Incidents {
			count()
		}
		defer func() { head = nil }()
		return terminal.CSV(w, head, rowsOf(page.Incidents, incidentCells))
	})
}

func (d *backendFlags) exportLines(ctx context.Context, w io.Writer, backend deadletter.Operations, f deadletter.Filter, limit int, records bool, left *omitted, count func()) error {
	write := func(line any) error {
		text, err := json.Marshal(line)
		if err != nil {
			return err
		}
		if _, err := w.Write(append(app.Escape(text), '\n')); err != nil {
			return err
		}
		count()
		return nil
	}
	return d.eachPage(ctx, backend, f, limit, func(page deadletter.Listing) error {
		if records {
			return eachDetail(ctx, backend, page.Incidents, func(e deadletter.DetailView) error {
				left.add(&e)
				return write(e)
			})
		}
		for i := range page.Incidents {
			if err := write(page.Incidents[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

const (
	// detailBatch is the number of records that are read from Kafka at once. Each takes at most a megabyte.
	detailBatch = 200
	// detailConcurrency limits how many records are read in parallel if the source of dead letters cannot read in batches.
	detailConcurrency = 16
)

// eachDetail reads the Kafka record of each dead letter in all, and passes the results to the callback in order.
func eachDetail(ctx context.Context, backend deadletter.Operations, all []deadletter.Incident, do func(deadletter.DetailView) error) error {
	batcher, ok := backend.(deadletter.BulkViewer)
	if !ok {
		return eachDetailConcurrently(ctx, backend, all, do)
	}
	for batch := range slices.Chunk(all, detailBatch) {
		detail, err := batcher.ShowAll(ctx, batch)
		if err != nil {
			return err
		}
		for i := range detail {
			if err := do(detail[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachDetailConcurrently is eachDetail for a backend without batch reads. It reads several records in
// parallel, and waits for all reads before it returns.
func eachDetailConcurrently(ctx context.Context, backend deadletter.Operations, all []deadletter.Incident, do func(deadletter.DetailView) error) error {
	type result struct {
		detail deadletter.DetailView
		err    error
	}
	ctx, stop := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	var inFlight []chan result
	for next := 0; next < len(all) || len(inFlight) > 0; {
		for ; next < len(all) && len(inFlight) < detailConcurrency; next++ {
			at := all[next].Position
			to := make(chan result, 1)
			inFlight = append(inFlight, to)
			reading.Go(func() {
				e, err := backend.Show(ctx, at)
				to <- result{e, err}
			})
		}
		first := <-inFlight[0]
		inFlight = inFlight[1:]
		if first.err != nil {
			return first.err
		}
		if err := do(first.detail); err != nil {
			return err
		}
	}
	return nil
}
