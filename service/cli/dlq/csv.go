package dlq

import (
	"strconv"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/deadletter"
)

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
		string(g.ID), string(g.State), g.Topic, g.Reason, g.Class, g.Pattern, g.Sample, terminal.CSVTime(g.First), terminal.CSVTime(g.Last),
		strconv.FormatInt(g.Count, 10), strconv.FormatInt(g.Open, 10), strconv.FormatInt(g.Keys, 10), perHour(g.Rate), terminal.CSVTime(g.Silence), g.By, g.Note,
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
		i.Position.String(), string(i.Group), string(i.State), terminal.CSVTime(i.Died), i.KeyText(), string(i.Reason), i.Class, i.Message, i.Detail, attempts, i.TargetGroup,
		i.Born.String(), i.Previous.String(), terminal.CSVTime(i.FirstFailure), strconv.Itoa(int(i.Replays)), i.ReplayedFrom.String(), terminal.CSVTime(i.ReplayedAt), i.Replay, i.Note, strconv.Itoa(i.Size),
	}
}
