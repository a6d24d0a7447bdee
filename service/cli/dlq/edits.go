package dlq

import (
	"cmp"
	"fmt"
	"io"
	"strconv"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

// editedText returns the number of records that a replay has edited, or "" for none.
func editedText(r *deadletter.Replay) string {
	if r.Edited == 0 {
		return ""
	}
	return strconv.FormatInt(r.Edited, 10)
}

// printEdits prints the changes that a replay made to each record that it edited, as stored in the replay history.
func printEdits(w io.Writer, r *deadletter.Replay) {
	for _, e := range r.Edits {
		fmt.Fprintf(w, "\nEdited %s:\n", terminal.Escape(e.Position.String()))
		for _, d := range e.Differences {
			sides := d.Before + " -> " + d.After
			if d.Change != "changed" {
				sides = cmp.Or(d.Before, d.After)
			}
			fmt.Fprintf(w, "  %s\n", terminal.Escape(d.Change+" "+d.Field+": "+sides))
		}
		if e.More > 0 {
			fmt.Fprintf(w, "  and %d more\n", e.More)
		}
	}
}
