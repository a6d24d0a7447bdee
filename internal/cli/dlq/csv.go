package dlq

import (
	"encoding/csv"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"delay-scheduler/deadletter"
	"delay-scheduler/internal/cli/terminal"
)

// printCSV writes rows, after head unless it is nil. A cell that starts like a formula is
// prefixed with a quote, so that a spreadsheet does not evaluate it.
func printCSV(w io.Writer, head []string, rows [][]string) error {
	out := csv.NewWriter(w)
	if head != nil {
		if err := out.Write(head); err != nil {
			return err
		}
	}
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, cell := range r {
			cells[i] = escapeCSV(cell)
		}
		if err := out.Write(cells); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}

func escapeCSV(cell string) string {
	cell = terminal.EscapeN(cell, math.MaxInt)
	first, _ := utf8.DecodeRuneInString(strings.TrimLeft(cell, " "))
	if strings.ContainsRune("=+-@＝＋－＠", first) {
		return "'" + cell
	}
	return cell
}

func rowsOf[T any](all []T, cells func(*T) []string) [][]string {
	rows := make([][]string, len(all))
	for i := range all {
		rows[i] = cells(&all[i])
	}
	return rows
}

var groupHead = []string{
	"group", "state", "topic", "reason", "class", "pattern", "sample", "first_seen", "last_seen",
	"count", "open", "keys", "rate_hour", "silenced_until", "by", "note",
}

func groupCells(g *deadletter.Group) []string {
	return []string{
		string(g.ID), string(g.State), g.Topic, g.Reason, g.Class, g.Pattern, g.Sample, timeCell(g.First), timeCell(g.Last),
		strconv.FormatInt(g.Count, 10), strconv.FormatInt(g.Open, 10), strconv.FormatInt(g.Keys, 10), perHour(g.Rate), timeCell(g.Silence), g.By, g.Note,
	}
}

var incidentHead = []string{
	"position", "group", "state", "died", "key", "reason", "class", "message", "detail", "attempts", "target_group",
	"original", "previous", "first_failure", "replays", "replayed_from", "replayed_at", "replay", "note", "size",
}

func incidentCells(i *deadletter.Incident) []string {
	attempts := ""
	if i.Attempts >= 0 {
		attempts = strconv.Itoa(int(i.Attempts))
	}
	return []string{
		i.Position.String(), string(i.Group), string(i.State), timeCell(i.Died), keyText(i.Key), string(i.Reason), i.Class, i.Message, i.Detail, attempts, i.TargetGroup,
		i.Born.String(), i.Previous.String(), timeCell(i.FirstFailure), strconv.Itoa(int(i.Replays)), i.ReplayedFrom.String(), timeCell(i.ReplayedAt), i.Replay, i.Note, strconv.Itoa(i.Size),
	}
}

// timeCell is empty for a time that is not known.
func timeCell(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format("2006-01-02T15:04:05.000Z")
}
