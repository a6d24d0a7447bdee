// Package export has what the export commands share: their flags, formats, file and warnings. It has no state.
package export

import (
	"bufio"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/recordview"
)

// Flags say what an export includes and where it goes.
type Flags struct {
	Records bool
	Limit   int // 0: all

	file, output string
}

// Add adds the flags to c.
func (f *Flags) Add(c *cobra.Command) {
	c.Flags().StringVarP(&f.file, "file", "f", "", "file to write (default: standard output)")
	c.Flags().BoolVar(&f.Records, "records", false, "include each record's key, headers and value")
	command.LimitFlag(c, &f.Limit, 0, "maximum number to export")
	c.Flags().StringVarP(&f.output, "output", "o", "json", "output format: json (one object per line) or csv; a --file that ends in .csv selects csv")
	command.Choices(c, "output", "json", "csv")
}

// Resolve chooses the format, and returns a usage error if the flags contradict each other. Call it before Write.
func (f *Flags) Resolve(c *cobra.Command) error {
	if !c.Flags().Changed("output") && command.FileFormat(f.file) == "csv" {
		f.output = "csv"
	}
	switch {
	case f.output != "json" && f.output != "csv":
		return command.Usagef("--output is %q, must be json or csv", f.output)
	case f.Records && f.output == "csv":
		return command.Usagef("--records requires -o json: CSV has no columns for headers and values")
	}
	return command.CheckFileFormat("file", f.file, f.output)
}

// Source describes the items of an export. With --records, each line is a T as JSON.
type Source[T any] struct {
	Noun string // such as "dead letter"
	// Each calls take for each item, from one goroutine at a time. It stops at take's first error, and returns it.
	Each func(take func(*T) error) error
	// OwnProgress says that Each draws its progress itself.
	OwnProgress bool
	// Metadata returns an item's line without --records.
	Metadata func(*T) any
	Content  func(*T) Content
	Head     []string
	Cells    func(*T) []string
}

// Content is what --records adds to an item.
type Content struct {
	Key, Value recordview.Shown
	Headers    []recordview.Shown
	Gone       string // why the record is no longer in the topic
}

// Write exports the items and returns their number. It warns of what the export lacks.
func Write[T any](c *cobra.Command, f *Flags, s Source[T]) (int, error) {
	e := &writer[T]{Source: s, flags: f, progress: terminal.NewStatusLine(c.ErrOrStderr())}
	defer e.omitted.warn(c.ErrOrStderr())
	if f.file == "" {
		err := e.writeTo(c.OutOrStdout())
		return e.written, err
	}
	to, err := openLate(f.file)
	if err != nil {
		return 0, fmt.Errorf("--file: %w", err)
	}
	err = to.finish(e.writeTo(to))
	if err == nil {
		_, err = fmt.Fprintf(c.ErrOrStderr(), "%s written to %s\n", terminal.Count(e.written, s.Noun), f.file)
	}
	return e.written, err
}

// writer is the state of one export.
type writer[T any] struct {
	Source[T]

	flags    *Flags
	progress *terminal.StatusLine
	written  int
	omitted  omitted
}

func (e *writer[T]) writeTo(to io.Writer) error {
	w := bufio.NewWriter(to)
	write := e.writeJSON
	if e.flags.output == "csv" {
		write = e.writeCSV
	}
	err := errors.Join(write(w), w.Flush())
	e.progress.Clear()
	if err != nil {
		return fmt.Errorf("after %s: %w", terminal.Count(e.written, e.Noun), err)
	}
	return nil
}

func (e *writer[T]) writeJSON(w io.Writer) error {
	return e.upToLimit(func(item *T) error {
		if !e.flags.Records {
			return safejson.EncodeLine(w, e.Metadata(item))
		}
		e.omitted.add(e.Content(item))
		return safejson.EncodeLine(w, item)
	})
}

// csvRows is how many rows are written at once, because terminal.CSV flushes.
const csvRows = 100

func (e *writer[T]) writeCSV(w io.Writer) error {
	rows := [][]string{e.Head}
	err := e.upToLimit(func(item *T) error {
		rows = append(rows, e.Cells(item))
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

var errLimit = errors.New("the limit is reached")

// upToLimit passes the items to write and counts them.
func (e *writer[T]) upToLimit(write func(*T) error) error {
	err := e.Each(func(item *T) error {
		if err := write(item); err != nil {
			return err
		}
		e.written++
		if !e.OwnProgress {
			e.progress.Show("%d written", e.written)
		}
		if e.written == e.flags.Limit {
			return errLimit
		}
		return nil
	})
	if errors.Is(err, errLimit) {
		return nil
	}
	return err
}
