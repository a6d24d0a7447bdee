package command

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
)

// TimeFormats lists the accepted formats, for the help text of time flags.
const TimeFormats = `2026-12-24, "2026-12-24 10:00", 10:00, RFC 3339 or epoch ms`

// ParseTime parses the value of a time flag, which may be a duration from now. A time of day without a date means its next occurrence.
func ParseTime(s string, now time.Time) (time.Time, error) { return parseTime(s, now, notation.Next) }

// ParsePast is like ParseTime, but a duration is an age, and a time of day means its most recent occurrence.
func ParsePast(s string, now time.Time) (time.Time, error) {
	t, err := notation.AgeOrLastTime(s, now)
	return ceilMillisecond(t), err
}

// ParseFilterTime is like ParseTime, but a time of day means today.
func ParseFilterTime(s string, now time.Time) (time.Time, error) {
	return parseTime(s, now, notation.Today)
}

func parseTime(s string, now time.Time, which notation.Occurrence) (time.Time, error) {
	t, err := notation.DelayOrTime(s, now, which)
	return ceilMillisecond(t), err
}

// TimeVar adds a flag whose value is parsed with ParseTime. If the value has no zone or no date, the command prints the
// time that it assumes.
func TimeVar(c *cobra.Command, to *string, name, usage string) {
	timeVar(c, to, name, usage, ParseTime)
}

// PastVar is like TimeVar, for a flag that is parsed with ParsePast and must not be empty.
func PastVar(c *cobra.Command, to *string, name, usage string) {
	timeVar(c, to, name, usage, ParsePast)
	NotEmpty(c, name)
}

// FilterTimeVar is like TimeVar, for a flag that is parsed with ParseFilterTime and must not be empty.
func FilterTimeVar(c *cobra.Command, to *string, name, usage string) {
	timeVar(c, to, name, usage, ParseFilterTime)
	NotEmpty(c, name)
}

// timeVar adds a time flag. Before the command runs, a value without a zone or a date is replaced by its RFC 3339 form,
// so that the command uses exactly the time that was printed.
func timeVar(c *cobra.Command, to *string, name, usage string, parse func(string, time.Time) (time.Time, error)) {
	c.Flags().StringVar(to, name, "", usage)
	before := c.PreRunE
	c.PreRunE = func(c *cobra.Command, args []string) error {
		if written, ok := notation.ReadTime(*to); ok && (written.Local() || !written.HasDate()) {
			// Catch an unquoted "2026-12-24 10:00". The shell splits it, so the flag would get only the date, meaning midnight.
			if i := slices.IndexFunc(args, isTimeOfDay); i >= 0 && !written.HasClock() {
				return Usagef(`--%s is the date %s, and %s is a separate argument: write --%[1]s "%[2]s %[3]s", or "%[2]s 00:00" for midnight`, name, *to, args[i])
			}
			t, err := parse(*to, wall.Now())
			if err != nil {
				return Usagef("--%s %w", name, err)
			}
			missing := "date; using"
			if written.Local() {
				missing = "time zone; using the local one:"
			}
			fmt.Fprintf(c.ErrOrStderr(), "note: --%s has no %s %s\n", name, missing, t.Format("2006-01-02 15:04:05.999 MST (-07:00)"))
			*to = t.Format(time.RFC3339Nano)
		}
		if before != nil {
			return before(c, args)
		}
		return nil
	}
}

func isTimeOfDay(s string) bool {
	written, ok := notation.ReadTime(s)
	return ok && !written.HasDate()
}

func ceilMillisecond(t time.Time) time.Time {
	if cut := t.Truncate(time.Millisecond); !cut.Equal(t) {
		return cut.Add(time.Millisecond)
	}
	return t
}

// ParseDelay reads a duration that is not negative, and rounds it up to milliseconds.
func ParseDelay(s string) (ms int64, err error) {
	d, err := notation.Duration(s)
	switch {
	case err != nil:
		return 0, fmt.Errorf("is %q, must be %w", s, err)
	case d < 0:
		return 0, fmt.Errorf("is %q, must not be negative", s)
	case d%time.Millisecond != 0:
		return d.Milliseconds() + 1, nil
	}
	return d.Milliseconds(), nil
}
