package main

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
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/app"
	"delay-scheduler/deadletter"
)

func newDLQExport(open deskOpener) *cobra.Command {
	var (
		d            deskFlags
		s            selection
		file, output string
		records      bool
		most         int
	)
	c := &cobra.Command{
		Use:   "export [GROUP... | RECORD... | TOPIC...]",
		Short: "Export dead letters as JSON Lines or CSV",
		Long: `Export dead letters as JSON Lines or CSV, newest first.

Payloads are exported only with --records. It reads each key, headers and value from the topic and
writes them as "dlq show -o json" does. Values that match dead_letters.mask are masked.

` + selectionUsage,
		Example: `  scheduler dlq export -c scheduler.yaml --since 24h --file dead.jsonl
  scheduler dlq export payments-dlq -o csv --file dead.csv
  scheduler dlq export 3f2a91c0 --records --max 100`,
	}
	d.add(c, open)
	d.addScan(c)
	s.add(c)
	c.Flags().StringVar(&file, "file", "", "file to write (default: standard output)")
	c.Flags().BoolVar(&records, "records", false, "include each record's key, headers and value")
	c.Flags().IntVar(&most, "max", 0, "maximum number to export; 0 exports all")
	c.Flags().StringVarP(&output, "output", "o", "json", "output format: json (one object per line) or csv")
	c.RunE = func(c *cobra.Command, args []string) error {
		f, err := s.filter(args, d.o.Scan, time.Now())
		switch {
		case err != nil:
			return err
		case output != "json" && output != "csv":
			return usageError{fmt.Errorf("--output is %q, must be json or csv", output)}
		case records && output == "csv":
			return usageError{errors.New("--records requires -o json")}
		case most < 0:
			return usageError{fmt.Errorf("--max is %d, must not be negative", most)}
		}
		return d.with(c, func(ctx context.Context, desk deadletter.Desk) error {
			return exported(c, file, func(w io.Writer, count func()) error {
				if output == "csv" {
					return d.exportCSV(ctx, w, desk, f, most, count)
				}
				return d.exportLines(ctx, w, desk, f, most, records, count)
			})
		})
	}
	return c
}

// exported writes to the file or standard output, and says at the end how much it was.
func exported(c *cobra.Command, file string, write func(w io.Writer, count func()) error) error {
	if file == "" {
		_, err := counting(c, c.OutOrStdout(), write)
		return err
	}
	// What is in dead letters is nobody else's business on this machine.
	to, err := os.OpenFile(file, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return fmt.Errorf("--file: %w", err)
	}
	n, err := counting(c, to, write)
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.ErrOrStderr(), "%s written to %s\n", counted(n, "dead letter"), file)
	return err
}

func counting(c *cobra.Command, to io.Writer, write func(w io.Writer, count func()) error) (n int, err error) {
	p := newProgress(c.ErrOrStderr())
	w := bufio.NewWriter(to)
	err = write(w, func() {
		n++
		p.show(time.Now(), "%d written", n)
	})
	p.clear()
	if err := errors.Join(err, w.Flush()); err != nil {
		return n, fmt.Errorf("after %s: %w", counted(n, "dead letter"), err)
	}
	return n, nil
}

func (d *deskFlags) exportCSV(ctx context.Context, w io.Writer, desk deadletter.Desk, f deadletter.Filter, most int, count func()) error {
	head := incidentHead
	return d.eachPage(ctx, desk, f, most, func(page deadletter.Listing) error {
		for range page.Incidents {
			count()
		}
		defer func() { head = nil }()
		return printCSV(w, head, rowsOf(page.Incidents, incidentCells))
	})
}

// exportLines writes a JSON document a line.
func (d *deskFlags) exportLines(ctx context.Context, w io.Writer, desk deadletter.Desk, f deadletter.Filter, most int, records bool, count func()) error {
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
	return d.eachPage(ctx, desk, f, most, func(page deadletter.Listing) error {
		if records {
			return eachShown(ctx, desk, page.Incidents, func(e deadletter.Exhibit) error { return write(e) })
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
	// showTogether is how many records are read in one go, where a desk can do that. A record
	// is shown with a megabyte at most.
	showTogether = 200
	// showAhead is how many are asked for at a time where it cannot.
	showAhead = 16
)

// eachShown reads the records of incidents and hands them over in the same order.
func eachShown(ctx context.Context, desk deadletter.Desk, all []deadletter.Incident, do func(deadletter.Exhibit) error) error {
	together, ok := desk.(deadletter.Gallery)
	if !ok {
		return eachAsked(ctx, desk, all, do)
	}
	for some := range slices.Chunk(all, showTogether) {
		shown, err := together.ShowAll(ctx, some)
		if err != nil {
			return err
		}
		for i := range shown {
			if err := do(shown[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachAsked asks for one after the other, and not only when the last is there. None is being
// read any more when it returns.
func eachAsked(ctx context.Context, desk deadletter.Desk, all []deadletter.Incident, do func(deadletter.Exhibit) error) error {
	type answer struct {
		shown deadletter.Exhibit
		err   error
	}
	ctx, stop := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer stop()
	var under []chan answer
	for next := 0; next < len(all) || len(under) > 0; {
		for ; next < len(all) && len(under) < showAhead; next++ {
			at, to := all[next].Position, make(chan answer, 1)
			under = append(under, to)
			reading.Go(func() {
				e, err := desk.Show(ctx, at)
				to <- answer{e, err}
			})
		}
		first := <-under[0]
		under = under[1:]
		if first.err != nil {
			return first.err
		}
		if err := do(first.shown); err != nil {
			return err
		}
	}
	return nil
}
