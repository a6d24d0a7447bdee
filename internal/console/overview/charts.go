package overview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"delay-scheduler/internal/cached"
	"delay-scheduler/internal/console/web"
	"delay-scheduler/internal/figures"
)

// figureRow is the row of figures with their sparklines.
type figureRow struct {
	Recent                       figures.Period
	P50, P99                     string
	Late                         bool
	Pending, Forwarded, Lateness web.Sparkline
}

func newFigureRow(s *Scheduler, t totals) figureRow {
	f := figureRow{
		Recent: s.Activity.Recent, P50: bound(s.Activity.Recent.P50), P99: bound(s.Activity.Recent.P99), Late: s.late(),
		Pending:   web.Sparkline{Label: "Pending records in the last 10 minutes"},
		Forwarded: web.Sparkline{Label: "Forwarded records per second in the last 10 minutes"},
		Lateness:  web.Sparkline{Label: "99th percentile of lateness in the last 10 minutes"},
	}
	for _, n := range append(slices.Clip(s.PendingHistory), t.Pending) {
		f.Pending.Values = append(f.Pending.Values, float64(n))
	}
	periods := s.Activity.History
	if len(periods) == 0 {
		periods = []figures.Period{s.Activity.Recent}
	}
	for _, p := range periods {
		f.Forwarded.Values = append(f.Forwarded.Values, p.ForwardedPerSecond())
		f.Lateness.Values = append(f.Lateness.Values, p.P99.Bound.Seconds())
	}
	return f
}

func bound(l figures.Lateness) string {
	if l.Above {
		return "> " + web.Duration(l.Bound)
	}
	return "≤ " + web.Duration(l.Bound)
}

// chartCharacters is the width of the chart on a phone.
const chartCharacters = 40

// dueRange is a choice of the chart.
type dueRange struct {
	name, tab, span string
	label, tick     string // time layouts
	tickEvery       int
}

// dueRanges is in the order of figures.Forecast.Ranges.
var dueRanges = []dueRange{
	{"minute", "Minute", "minute", "15:04:05", "15:04:05", 15},
	{"hour", "Hour", "hour", "15:04", "15:04", 15},
	{"day", "Day", "24 hours", "Jan 2 15:04", "15:04", 6},
	{"month", "Month", "30 days", "Jan 2 15:04", "Jan 2", 7},
}

// parseRange returns an index of dueRanges.
func parseRange(name string) (int, error) {
	i := slices.IndexFunc(dueRanges, func(r dueRange) bool { return r.name == cmp.Or(name, "hour") })
	if i < 0 {
		return 0, fmt.Errorf("range is %.40q, must be minute, hour, day or month", name)
	}
	return i, nil
}

// due is the chart of what falls due.
type due struct {
	cached.Result[*figures.Forecast]
	Tabs      []tab
	Span      string
	Chart     web.Chart
	Total     int
	Later     int
	Estimated bool
	// NowLink and LaterLink list the records before and after the chart.
	NowLink, LaterLink string
}

type tab struct {
	link
	Current bool
}

func newDue(forecast cached.Result[*figures.Forecast], chosen int, page string) due {
	choice := dueRanges[chosen]
	d := due{Result: forecast, Span: choice.span}
	for i, r := range dueRanges {
		d.Tabs = append(d.Tabs, tab{link{r.tab, web.Link("", "range", r.name, "page", page)}, i == chosen})
	}
	f := forecast.Value
	if f == nil {
		return d
	}
	r := f.Ranges()[chosen]
	d.Total, d.Later, d.Estimated = r.Total(), r.Later, r.Estimated
	d.Chart = web.Chart{Label: "Records that fall due in the next " + choice.span, Unit: "record"}
	for i, n := range r.Counts {
		from, to := r.Bounds(i)
		bar := web.Bar{Count: int64(n), Label: from.Format(choice.label) + " to " + to.Format(choice.label) + " UTC"}
		// Ticks are at round times, but not where their text would leave the chart.
		if from.UnixNano()/int64(r.Step)%int64(choice.tickEvery) == 0 && (len(r.Counts)-i)*chartCharacters >= len(r.Counts)*len(choice.tick) {
			bar.Tick = from.Format(choice.tick)
		}
		if from.Before(f.At) { // the first step counts only what is not due yet
			from = f.At
		}
		bar.Link = web.Link("pending", "due_from", from.Format(time.RFC3339), "due_before", to.Format(time.RFC3339), "range", choice.name)
		d.Chart.Bars = append(d.Chart.Bars, bar)
	}
	end, _ := r.Bounds(len(r.Counts))
	d.NowLink = web.Link("pending", "due_before", f.At.Add(time.Second).Format(time.RFC3339))
	d.LaterLink = web.Link("pending", "due_from", end.Format(time.RFC3339))
	return d
}
