package main

import "fmt"

// These constants define a machine that is fast enough. On a slower one, missing a required rate or time does not fail the run.
const (
	leastCopy = 400_000 // records per second of a plain topic copy in the same run
	mostIdle  = 5       // p99 in ms of an append to the idle broker
)

// goal holds two limits for a measured value. Missing the required limit (must) fails the run. Missing the desired limit (aim) is
// only reported.
type goal struct {
	must, aim float64
	atLeast   bool // the limits are lower bounds; otherwise upper bounds
	absolute  bool // a rate or time, not a ratio; enforced only on a fast machine without other load
	unit      string
}

// judged compares the report row f with g's required and desired limits, and returns the row with both results filled in.
func (g goal) judged(f figure) figure {
	f.Must, f.Held = g.text(g.must), new(g.met(f.Value, g.must))
	if g.aim != 0 {
		f.Aim, f.Reached = g.text(g.aim), new(g.met(f.Value, g.aim))
	}
	f.Absolute = g.absolute
	return f
}

func (g goal) met(value, limit float64) bool {
	if g.atLeast {
		return value >= limit
	}
	return value <= limit
}

func (g goal) text(limit float64) string {
	sign := "<="
	if g.atLeast {
		sign = ">="
	}
	return fmt.Sprintf("%s %s%s", sign, plainNumber(limit), g.unit)
}

// plainNumber formats a number with about three digits and no exponent.
func plainNumber(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}

// The requirements and goals of the figures.
var (
	goalBurst        = goal{must: 0.9, aim: 1, atLeast: true}
	goalForwarded    = goal{must: 190_000, aim: 400_000, atLeast: true, absolute: true, unit: "/s"}
	goalFirst        = goal{must: 50, aim: 10, absolute: true, unit: " ms"}
	goalBurstLate    = goal{must: 1.3, aim: 1.1}
	goalProducer     = goal{must: 1.0 / 3}
	goalRetryP99     = goal{must: 50, aim: 20, absolute: true, unit: " ms"}
	goalFastP99      = goal{must: 250, aim: 50, absolute: true, unit: " ms"}
	goalScattered    = goal{must: 1000, aim: 100, absolute: true, unit: " ms"}
	goalFarRecord    = goal{must: 16, aim: 8, unit: " B"}
	goalOverBudget   = goal{must: 1}
	goalRestart      = goal{must: 1.3, aim: 1}
	goalLargeRestart = goal{must: 1, aim: 0.7}
	goalIdleCPU      = goal{must: 2, aim: 0.5, unit: " %"}
	goalTLS          = goal{must: 0.7, atLeast: true}
	goalConsumer     = goal{must: 2, unit: " us"}
	goalReplay       = goal{must: 0.7, atLeast: true}
	goalScan         = goal{must: 0.7, atLeast: true}

	goalNamedBurst  = goal{must: 0.7, aim: 0.9, atLeast: true}
	goalNamedLate   = goal{must: 25, aim: 5, unit: " ms"}
	goalNamedRecord = goal{must: 64, aim: 32, unit: " B"}
	goalMetadata    = goal{must: 1024, unit: " B"}
	goalFind        = goal{must: 1.3, aim: 0.2}
	goalLimit       = goal{must: 10, aim: 2, unit: " %"}
	goalPaused      = goal{must: 2, aim: 1}
	goalPausedBytes = goal{must: 10, aim: 8, unit: " B"}

	goalPage         = goal{must: 300, aim: 100, unit: " ms"}
	goalFaultShown   = goal{must: 10, aim: 3, unit: " s"}
	goalPageReads    = goal{must: 1, unit: " %"}
	goalOpenConsoles = goal{must: 1.5, aim: 1.1}

	goalSteadyCPU      = goal{must: 1.4, aim: 1.1}
	goalPrecision      = goal{must: 0.35, aim: 0.2}
	goalCatchUp        = goal{must: 2, aim: 1.2}
	goalLongCatchUp    = goal{must: 3, aim: 1.5}
	goalLimitedCatchUp = goal{must: 0.9, atLeast: true}

	goalStandbySockets = goal{must: 12}
	goalWorkingSockets = goal{must: 22}
	goalExactSockets   = goal{must: 32}
	goalNewSockets     = goal{must: 0.05, unit: "/s"} // A pool still grows when more requests than ever before coincide.
	goalCheckSockets   = goal{must: 2}
	goalCheckTime      = goal{must: 10, unit: " s"}
	goalForeignTopics  = goal{must: 1.2}

	goalIdleLimit    = goal{must: 340, unit: " kB/s"}
	goalIdleFailover = goal{must: 600, unit: " kB/s"}
	goalJoin         = goal{must: 6, unit: " MB"}
	goalOneBacklog   = goal{must: 85, atLeast: true, unit: "/s"}
	goalExactBacklog = goal{must: 70, atLeast: true, unit: "/s"}

	goalRunLate  = goal{must: 2, aim: 1.1}
	goalRunBurst = goal{must: 3, aim: 1.5}
	goalSchedule = goal{must: 400, aim: 200, unit: " B"}

	goalSteadyP50     = goal{must: 2, aim: 0.5, unit: " ms"}
	goalSteadyP99     = goal{must: 3, aim: 1.5}
	goalSkip          = goal{must: 0.2, aim: 0.02}
	goalRecovery      = goal{must: 2, aim: 0.5, unit: " s"}
	goalPartitions    = goal{must: 1.2, aim: 1}
	goalProgressBytes = goal{must: 2, aim: 0.5, unit: " %"}
	goalCarry         = goal{must: 2, aim: 1.1}
	goalExactBurst    = goal{must: 0.8, aim: 0.95, atLeast: true}
	goalVisible       = goal{must: 150, aim: 70, unit: " ms"} // required: transaction.interval + 100 ms; desired: + 20 ms
)

// unenforced returns why this machine is too slow or busy to enforce requirements on absolute rates and times,
// or "" if they are enforced.
func (m *machine) unenforced() string {
	switch {
	case m.CopyRate == 0 || !m.Probed:
		return "the run lacks a plain copy or an idle probe"
	case m.CopyRate < leastCopy:
		return fmt.Sprintf("the plain copy reaches %.0f/s, not %d", m.CopyRate, leastCopy)
	case m.IdleP99 >= mostIdle:
		return fmt.Sprintf("the idle probe has a p99 of %d ms, not under %d", m.IdleP99, mostIdle)
	}
	return ""
}

// markUnenforced marks the missed requirements that are excused because the run used -quick or the machine is slow or busy. Early,
// lost or duplicated records are never excused.
func (r *report) markUnenforced() {
	r.Unenforced = r.Machine.unenforced()
	for i := range r.Figures {
		f := &r.Figures[i]
		switch {
		case f.Held == nil || *f.Held || f.Always:
		case r.Quick:
			f.Unenforced = "quick run"
		case f.Absolute:
			f.Unenforced = r.Unenforced
		}
	}
}
