package main

import (
	"fmt"
	"strconv"
)

// figure is one row of a report.
type figure struct {
	Measurement string  `json:"measurement"` // the benchmark's name, as given to the -only flag
	Name        string  `json:"name"`
	Value       float64 `json:"value"`
	Unit        string  `json:"unit,omitempty"`
	Text        string  `json:"text"`              // the value as it is printed
	Must        string  `json:"must,omitempty"`    // the required limit, as text
	Held        *bool   `json:"held,omitempty"`    // whether the requirement is met; nil without one
	Aim         string  `json:"aim,omitempty"`     // the goal, as text; missing it fails no run
	Reached     *bool   `json:"reached,omitempty"` // whether the goal is met; nil without one
	// Absolute is set if the row's requirement is a rate or a time, not a ratio. Such a requirement is enforced only on a fast
	// machine without other load.
	Absolute bool `json:"absolute,omitempty"`
	// Always marks a delivery guarantee, which is enforced even in a run with the flag -quick.
	Always bool `json:"always,omitempty"`
	// Unenforced is the reason why a missed requirement does not fail the run.
	Unenforced string `json:"unbound,omitempty"`
	// Note holds remarks on this run, which results.json keeps.
	Note string `json:"note,omitempty"`
	// Ratio is set if Value is the median of Runs[i] / Baseline[i]. It is then shown with its confidence interval.
	Ratio bool `json:"ratio,omitempty"`
	// Runs holds the measured value of each run. Baseline[i] is the value of the comparison run paired with Runs[i].
	Runs     []float64 `json:"runs,omitempty"`
	Baseline []float64 `json:"beside,omitempty"`
}

// unit is a unit of measurement and the number of decimals with which it is printed.
type unit struct {
	symbol   string
	decimals int
}

var (
	perSecond    = unit{"/s", 0}
	seconds      = unit{"s", 2}
	wholeMillis  = unit{"ms", 0}
	milliseconds = unit{"ms", 2}
	microseconds = unit{"us", 2}
	percent      = unit{"%", 2}
	wholeBytes   = unit{"B", 0}
	byteCount    = unit{"B", 1}
	mebibytes    = unit{"MiB", 0}
)

func (u unit) format(v float64) string {
	if u == perSecond {
		return fmt.Sprintf("%.0f/s", v)
	}
	return fmt.Sprintf("%.*f %s", u.decimals, v, u.symbol)
}

func valueFigure(name string, u unit, value float64) figure {
	return figure{Name: name, Value: value, Unit: u.symbol, Text: u.format(value)}
}

// medianFigure returns a report row whose value is the median of runs.
func medianFigure(name string, u unit, runs []float64) figure {
	f := valueFigure(name, u, median(runs))
	f.Runs = runs
	return f
}

// quotientFigure returns a report row for a value without a unit, such as a ratio.
func quotientFigure(name string, value float64) figure {
	return figure{Name: name, Value: value, Text: formatQuotient(value)}
}

func formatQuotient(value float64) string {
	decimals := 2
	switch {
	case value < 0.1:
		decimals = 3
	case value >= 5:
		decimals = 1
	}
	return strconv.FormatFloat(value, 'f', decimals, 64)
}

// ratioFigure returns a report row whose value is the median of runs[i] / baseline[i].
func ratioFigure(name string, u unit, runs, baseline []float64) figure {
	f := quotientFigure(name, ratio(runs, baseline)).against(u, runs, baseline)
	f.Ratio = true
	return f
}

// differenceFigure returns a report row whose value is the median of runs[i] - baseline[i].
func differenceFigure(name string, u unit, runs, baseline []float64) figure {
	return valueFigure(name, u, medianDifference(runs, baseline)).against(u, runs, baseline)
}

// against adds a comparison to the report row f: it stores both series of measurements, and appends their medians to the row's text.
func (f figure) against(u unit, runs, baseline []float64) figure {
	f.Runs, f.Baseline = runs, baseline
	return f.detail("%s against %s", u.format(median(runs)), u.format(median(baseline)))
}

// detail adds a remark in brackets to a figure's text.
func (f figure) detail(format string, args ...any) figure {
	f.Text += " (" + fmt.Sprintf(format, args...) + ")"
	return f
}

func (f figure) noting(format string, args ...any) figure {
	f.Note = fmt.Sprintf(format, args...)
	return f
}

func (f *figure) verdict() string {
	switch {
	case f.Held == nil && f.Reached == nil:
		return ""
	case f.Held == nil && *f.Reached:
		return "goal met"
	case f.Held == nil:
		return "goal missed"
	case !*f.Held && f.Unenforced != "":
		return "missed, not enforced"
	case !*f.Held:
		return "MISSED"
	case f.Reached != nil && *f.Reached:
		return "pass, goal met"
	}
	return "pass"
}

// short formats a round number of records, such as "10 M".
func short(n int) string {
	switch {
	case n%1_000_000 == 0:
		return fmt.Sprintf("%d M", n/1_000_000)
	case n%1000 == 0:
		return fmt.Sprintf("%d k", n/1000)
	}
	return fmt.Sprint(n)
}
