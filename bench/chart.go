package main

import (
	"fmt"
	"math"
	"strings"
)

// The chart's dimensions, in SVG user units.
const (
	chartWidth = 760
	barLeft    = 170 // x of the bars' left edge; the labels are to the left of it
	barWidth   = 410 // width of the longest bar in a panel
	barHeight  = 16
)

const chartStyle = `<style>
text{font:13px system-ui,sans-serif;fill:#1f2328}.title{font-weight:600}.page{fill:#fff}.ours{fill:#1f5fbf}.other{fill:#9aa4b2}
@media (prefers-color-scheme:dark){text{fill:#e6edf3}.page{fill:#16181d}.ours{fill:#7cb0ff}.other{fill:#6b7482}}
</style>`

// barPair describes two bars of the chart: the median of a measurement, and the median of its baseline from the same run.
type barPair struct{ label, figure, baseline string }

// panels are the parts of the chart. The bars of a panel share a linear scale that begins at zero.
var panels = []struct {
	title  string
	format func(float64) string
	pairs  []barPair
}{
	{"Burst of 1 million records, in records per second (longer is better)", thousands, []barPair{
		{"at-least-once", "burst: throughput / plain copy", "plain copy"},
	}},
	{"Lateness at 10,000 records per second (shorter is better)", milliseconds.format, []barPair{
		{"median", "steady 10 k/s: p50 lateness above plain appends", "plain appends"},
		{"p99", "steady 10 k/s: p99 lateness / plain appends", "plain appends"},
	}},
	{"Restart after a crash, until all records are pending again (shorter is better)", seconds.format, []barPair{
		{"10 million pending", "restart: time with 10 M pending / plain read", "plain read"},
	}},
}

func thousands(v float64) string { return withCommas(int(math.Round(v/1000)) * 1000) }

// chart draws the headline figures as SVG, with colours for light and for dark pages.
func (all results) chart() string {
	var body strings.Builder
	releases := all.releases()
	y := 0
	for _, panel := range panels {
		y += 28
		fmt.Fprintf(&body, `<text class="title" x="16" y="%d">%s</text>`+"\n", y, panel.title)
		longest := 0.0
		for _, pair := range panel.pairs {
			f := all.figure(pair.figure)
			longest = max(longest, median(f.Runs), median(f.Baseline))
		}
		bar := func(class string, value float64, name string) {
			width := value / longest * barWidth
			fmt.Fprintf(&body, `<rect class="%s" x="%d" y="%d" width="%.1f" height="%d"/><text x="%.1f" y="%d">%s %s</text>`+"\n",
				class, barLeft, y, width, barHeight, barLeft+width+6, y+barHeight-3, panel.format(value), name)
			y += barHeight + 2
		}
		for _, pair := range panel.pairs {
			y += 10
			fmt.Fprintf(&body, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", barLeft-10, y+barHeight+5, pair.label)
			f := all.figure(pair.figure)
			bar("ours", median(f.Runs), "scheduler "+releases[f.Name])
			bar("other", median(f.Baseline), pair.baseline)
		}
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>Throughput, lateness and restart time of the scheduler, each beside its baseline</title>
%[3]s
<rect class="page" width="%[1]d" height="%[2]d" rx="6"/>
%[4]s</svg>
`, chartWidth, y+14, chartStyle, &body)
}
