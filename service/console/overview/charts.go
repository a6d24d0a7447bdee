package overview

import (
	"net/url"
	"slices"
	"time"

	"delay-scheduler/internal/figures"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/console/duechart"
	"delay-scheduler/service/console/web"
	"delay-scheduler/service/verdict"
)

// figureRow is the overview's row of key figures, each with a sparkline.
type figureRow struct {
	P50, P99                     string
	Late, Overdue                bool
	Pending, Forwarded, Lateness web.Sparkline
}

func newFigureRow(v *status.View) figureRow {
	f := figureRow{P50: bound(v.Recent.P50), P99: bound(v.Recent.P99), Late: verdict.IsLate(v.Recent), Overdue: verdict.IsOverdue(v.Totals)}
	history := v.History
	during := ""
	if len(history) == 0 {
		history = []status.Point{{Period: v.Recent, Pending: v.Totals.Pending}}
	} else if span := history[len(history)-1].End.Sub(history[0].End).Round(time.Minute); span > 0 {
		during = " in the last " + web.Duration(span)
	}
	f.Pending.Label = "Pending records" + during
	f.Forwarded.Label = "Forwarded records per second" + during
	f.Lateness.Label = "99th percentile of lateness" + during
	for i := range history {
		p := &history[i]
		f.Pending.Values = append(f.Pending.Values, float64(p.Pending))
		f.Forwarded.Values = append(f.Forwarded.Values, p.ForwardedPerSecond())
		f.Lateness.Values = append(f.Lateness.Values, p.P99.Bound.Seconds())
	}
	f.Pending.Values = append(f.Pending.Values, float64(v.Totals.Pending))
	return f
}

func bound(l figures.Lateness) string {
	if l.Above {
		return "> " + web.Duration(l.Bound)
	}
	return "≤ " + web.Duration(l.Bound)
}

// due is the overview's chart of pending records by due time.
type due struct {
	duechart.View
	// NowLink and LaterLink lead to the records that are due before and after the chart's time range.
	NowLink, LaterLink string
}

func newDue(f *figures.Forecast, chosen string) due {
	d := due{View: duechart.New(f, "", url.Values{duechart.RangeParameter: {chosen}})}
	r := f.Ranges()[slices.IndexFunc(d.Tabs, func(t duechart.Tab) bool { return t.Current })]
	end, _ := r.Bounds(len(r.Counts))
	d.NowLink = web.Link("pending", duechart.BeforeParameter, f.At.Add(time.Second).Format(time.RFC3339))
	d.LaterLink = web.Link("pending", duechart.FromParameter, end.Format(time.RFC3339))
	return d
}
