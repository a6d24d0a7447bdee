package letters

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/deadletter"
)

var groupTemplate = newTemplate("group")

const (
	// groupHistory is how many replays, and how many operator decisions, an error group's page shows.
	groupHistory = 5
	// recentReplays is how many of the latest replays a page loads when it looks for running replays or those of an error group.
	recentReplays = 100
	chartDays     = 30
	day           = 24 * time.Hour
)

type groupDetail struct {
	groupRow
	Advice    []string
	Chart     web.Chart
	Days      bool // the chart has a bar for each day instead of each hour
	Replays   []replayRow
	Decisions []deadletter.Decision
	Records   *recordList
	// Matches is the page's filter, to which the buttons for dead letters apply. OpenMatches and ClosedMatches are the ends of
	// their labels, such as "12", or empty if no dead letter matches.
	Matches                    parameters
	OpenMatches, ClosedMatches string
	// Slow says that the filter takes too long for each refresh, so the buttons are outside the refreshed region.
	Slow bool
}

// countMatches sets what the buttons for dead letters apply to.
func (g *groupDetail) countMatches(ctx context.Context, r *request) (err error) {
	f := g.Records.filter
	g.Matches.Values = encode(&f)
	g.Slow = f.Text != "" || f.HasContent()
	if g.Records.Invalid != nil {
		return nil
	}
	label := func(inGroup int64, states ...deadletter.State) (string, error) {
		counted := f
		counted.States = slices.DeleteFunc(states, func(s deadletter.State) bool { return len(f.States) > 0 && !slices.Contains(f.States, s) })
		switch {
		case inGroup == 0 || len(counted.States) == 0:
			return "", nil
		case g.Slow && g.Records.mayHave(counted.States): // The preview has the count.
			return "matches", nil
		case g.Slow:
			return "", nil
		}
		n, err := r.backend.Count(ctx, counted)
		if n == 0 {
			return "", err
		}
		return web.Count(n), err
	}
	if g.OpenMatches, err = label(g.Open, deadletter.Open); err != nil {
		return err
	}
	g.ClosedMatches, err = label(g.Count-g.Open, deadletter.Replayed, deadletter.Resolved, deadletter.Discarded)
	return err
}

// mayHave reports whether a match in one of the states is on this page, or may be on another.
func (l *recordList) mayHave(states []deadletter.State) bool {
	morePages := l.Next != "" || l.Query.Values.Has("after")
	return morePages || slices.ContainsFunc(l.Rows, func(i deadletter.Incident) bool { return slices.Contains(states, i.State) })
}

func showGroup(ctx context.Context, r *request) (web.Response, error) {
	r.TrimKeys("key")
	p := parametersOf(r.Form)
	id := deadletter.GroupID(strings.ToLower(p.Text("id")))
	if id == "" {
		return nil, web.Invalid(errors.New("id: is missing, must name an error group"))
	}
	whole := deadletter.Filter{Groups: []deadletter.GroupID{id}}
	found, err := r.backend.GroupPage(ctx, deadletter.GroupQuery{Filter: whole, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(found.Groups) == 0 {
		return nil, fmt.Errorf("error group %s: %w", id, deadletter.ErrUnknown)
	}
	g := &groupDetail{groupRow: rowOf(&found.Groups[0], ""), Days: p.Text("range") == "days"}
	stats, err := r.backend.Stats(ctx, whole)
	if err != nil {
		return nil, err
	}
	g.Advice = adviceFor(&g.Group, stats.Advice)
	if g.Replays, g.Decisions, err = historyOf(ctx, r, g.ID); err != nil {
		return nil, err
	}
	if g.Records, err = listRecords(ctx, r, p, groupRoute, g.ID); err != nil {
		return nil, err
	}
	if err := g.countMatches(ctx, r); err != nil {
		return nil, err
	}
	g.Chart = chartOf(p, stats.Hours, found.Start.Add(day), g.Days)
	page := r.page(groupTemplate, "Error group "+string(g.ID), g)
	if g.Records.Invalid != nil {
		page.Status = http.StatusBadRequest
	}
	return page, nil
}

func historyOf(ctx context.Context, r *request, id deadletter.GroupID) ([]replayRow, []deadletter.Decision, error) {
	replays, err := replaysOf(ctx, r, id, recentReplays)
	if err != nil {
		return nil, nil, err
	}
	decisions, err := r.backend.Decisions(ctx, id, 0, groupHistory)
	return replayRows(replays[:min(len(replays), groupHistory)]), decisions, err
}

// replaysOf returns those of the latest replays that name an error group or selected one of its dead letters. An empty id means all.
func replaysOf(ctx context.Context, r *request, id deadletter.GroupID, latest int) ([]deadletter.Replay, error) {
	replays, err := r.backend.Replays(ctx, latest)
	if err != nil || id == "" {
		return replays, err
	}
	var unnamed []string
	for _, replay := range replays {
		if len(replay.Request.Filter.Groups) == 0 {
			unnamed = append(unnamed, replay.ID)
		}
	}
	selecting, err := r.backend.ReplaysWith(ctx, id, unnamed)
	return slices.DeleteFunc(replays, func(replay deadletter.Replay) bool {
		return !names(&replay, id) && !slices.Contains(selecting, replay.ID)
	}), err
}

// names reports whether a replay's filter names an error group, by its id or a prefix of it.
func names(replay *deadletter.Replay, id deadletter.GroupID) bool {
	return slices.ContainsFunc(replay.Request.Filter.Groups, func(prefix deadletter.GroupID) bool { return strings.HasPrefix(string(id), string(prefix)) })
}

// chartOf builds a bar chart of dead letters per hour or per day, from hourly counts. The last bar covers the hour or day in which
// the counts end. Each bar links to the dead letters of its period.
func chartOf(p parameters, hours []deadletter.Tally, end time.Time, days bool) web.Chart {
	chart := web.Chart{Label: "Dead letters in each of the last 24 hours", Unit: "dead letter", Bars: make([]web.Bar, deadletter.TrendHours)}
	step := time.Hour
	ticks := 6
	if days {
		chart.Label = "Dead letters on each of the last 30 days"
		chart.Bars = make([]web.Bar, chartDays)
		step = day
		end = end.Add(-time.Hour).Truncate(day).Add(day)
	}
	start := end.Add(-time.Duration(len(chart.Bars)) * step).UTC()
	for i := range chart.Bars {
		from := start.Add(time.Duration(i) * step)
		since := from.Format("2006-01-02 15:04")
		until := from.Add(step).Format("2006-01-02 15:04")
		chart.Bars[i] = web.Bar{
			From: from, To: from.Add(step), HasTick: i%ticks == 0,
			Link:     p.With(groupRoute, "since", since, "until", until, "after", "") + "#records",
			Selected: p.Values.Get("since") == since && p.Values.Get("until") == until,
		}
	}
	for _, h := range hours {
		if at, err := time.Parse(time.RFC3339, h.Name); err == nil && !at.Before(start) && at.Before(end) {
			chart.Bars[at.Sub(start)/step].Count += h.Count
		}
	}
	return chart
}

// adviceFor returns the advice for an error group's page. The first item is the runbook's next step for the group's kind of error.
// For a consumer's processing error, the items of fromCounts (advice based on the group's statistics) follow.
func adviceFor(g *deadletter.Group, fromCounts []string) []string {
	var step string
	switch reason := delay.Reason(g.Reason); {
	case reason == delay.ReasonExpired:
		return []string{"These records expired before they were sent. A replay delivers them late, and no cancel stops it. Discard them unless that is wanted."}
	case reason == delay.ReasonDeserializeFailed:
		return []string{"A consumer could not deserialize these records. Fix the consumer or the producer, then replay a few first."}
	case reason == delay.ReasonMalformedHeader, reason == delay.ReasonDelayOutOfRange, reason == delay.ReasonLoop:
		return []string{"The scheduler refused the headers of these records. Fix their producer. A record's page names the header."}
	case reason == delay.ReasonUnknownTopic, reason == delay.ReasonNotAuthorized, reason == delay.ReasonTargetRefused, reason == delay.ReasonRecordTooLarge:
		return []string{"The scheduler could not deliver these records. Create the target topic, allow it, or raise its size limit, as the error says. Then replay."}
	case deadletter.Temporary(g.Class, g.Pattern):
		step = "The error looks temporary. When the dependency works again, replay a few records, then the rest."
	case reason == delay.ReasonNonRetryable:
		step = "A consumer rejected these records, so a replay fails again until the consumer or its data has changed. Ask their owner, then replay, resolve or discard them."
	default:
		step = "Fix the cause in the consumer, then replay a few records before the rest."
	}
	advice := []string{step}
	for _, a := range fromCounts {
		advice = append(advice, a+".")
	}
	return advice
}
