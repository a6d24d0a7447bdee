package web

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Chart is the data of the template "chart", which draws a bar chart.
type Chart struct {
	Label string // a description of the chart, for screen readers
	Unit  string // what is counted, in the singular
	Bars  []Bar
}

// Bar is the data of one bar in a Chart.
type Bar struct {
	Count    int64
	Label    string // the range that the bar covers, in words
	Tick     string // the label on the axis; set it on about five bars of a chart
	Link     string // ignored if Count is 0
	Selected bool
}

// Column is a Bar with the size at which it is drawn.
type Column struct {
	Bar
	Top   string // the distance from the top of the chart to the bar, in percent
	First bool   // this is the first bar with a count, which the Tab key focuses; the arrow keys reach the other bars
}

// minBar is the smallest height of a bar, in percent. It keeps a small count visible beside a large one.
const minBar = 1.5

// Scale returns the value at the top of the axis. The value is even, so that the middle label is a whole number.
func (c Chart) Scale() int64 {
	var highest int64
	for _, b := range c.Bars {
		highest = max(highest, b.Count)
	}
	for power := int64(1); ; power *= 10 {
		for _, step := range []int64{2, 4, 6, 8, 10} {
			if step*power >= highest {
				return step * power
			}
		}
	}
}

// Half is the value at the middle of the axis.
func (c Chart) Half() int64 { return c.Scale() / 2 }

// Columns returns the bars with their heights scaled to the axis.
func (c Chart) Columns() []Column {
	columns := make([]Column, len(c.Bars))
	scale := float64(c.Scale())
	first := slices.IndexFunc(c.Bars, func(b Bar) bool { return b.Count > 0 })
	for i, b := range c.Bars {
		columns[i] = Column{Bar: b, First: i == first, Top: fmt.Sprintf("%.1f%%", 100-max(minBar, 100*float64(b.Count)/scale))}
	}
	return columns
}

// Sparkline is the data of the template "sparkline", which draws a small line chart. Its axis starts at 0.
type Sparkline struct {
	Label  string // a description of the chart, for screen readers
	Values []float64
}

// Points returns the SVG points of the line, in a box of 100 by 30.
func (s Sparkline) Points() string {
	values := s.Values
	switch len(values) {
	case 0:
		return ""
	case 1:
		values = []float64{values[0], values[0]}
	}
	highest := math.Max(slices.Max(values), math.SmallestNonzeroFloat64)
	points := make([]string, len(values))
	for i, v := range values {
		points[i] = fmt.Sprintf("%.1f,%.1f", 100*float64(i)/float64(len(values)-1), 29-27*(v/highest))
	}
	return strings.Join(points, " ")
}
