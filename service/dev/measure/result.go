package measure

import (
	"fmt"
	"time"
)

// Result is the outcome of Run. Times are in milliseconds by the brokers' clock, unless a field says otherwise.
type Result struct {
	Delays     string  `json:"delays"`
	Rate       float64 `json:"rate"` // the requested records per second; 0: unlimited
	ValueBytes int     `json:"value_bytes"`
	Partitions int     `json:"partitions"`
	Targets    int     `json:"targets"`

	Records   int   `json:"records"` // written and acknowledged
	Forwarded int   `json:"forwarded"`
	Accepted  Speed `json:"accepted"`
	Forwards  Speed `json:"forwards"` // the scheduler's throughput, from the first due time to the last append
	Copy      Speed `json:"copy"`     // the baseline: the same records copied without a scheduler

	Late  Lateness `json:"late"`
	Write Lateness `json:"write"` // from sending a record (local clock) to its append in the source (broker clock)

	Early         int    `json:"early"`
	EarlyMost     int64  `json:"early_most_ms,omitempty"`
	Lost          int    `json:"lost"`
	Duplicates    int    `json:"duplicates"`
	DeadLetters   int    `json:"dead_letters"`
	RefusedReason string `json:"refused_reason,omitempty"` // the reason in the first dead letter

	// BrokerStamped is true if the delivered records have broker timestamps (LogAppendTime).
	// Without them, lateness ends when the scheduler sends a record rather than when the broker appends it.
	BrokerStamped bool `json:"broker_stamped"`
	// ClockBehind is a lower bound on how far the brokers' clock is behind this machine's.
	ClockBehind int64  `json:"clock_behind_ms"`
	Memory      Memory `json:"memory"`

	Seconds []Second `json:"seconds,omitempty"`
}

// Speed is a throughput: a number of records and the time that they took.
type Speed struct {
	Records   int           `json:"records"`
	Took      time.Duration `json:"took_ns"`
	PerSecond float64       `json:"per_second"`
}

func speedOf(records int, took time.Duration) Speed {
	s := Speed{Records: records, Took: took}
	if took > 0 {
		s.PerSecond = float64(records) / took.Seconds()
	}
	return s
}

// Lateness holds the percentiles of a set of durations, in milliseconds.
type Lateness struct {
	P50  int64 `json:"p50_ms"`
	P99  int64 `json:"p99_ms"`
	P999 int64 `json:"p999_ms"`
	Max  int64 `json:"max_ms"`
}

func latenessOf(h *Histogram) Lateness {
	return Lateness{P50: h.Percentile(50), P99: h.Percentile(99), P999: h.Percentile(99.9), Max: h.Max()}
}

// Memory is the scheduler's resident memory in bytes, or zero if it is unknown.
type Memory struct {
	Before int64  `json:"resident_before_bytes,omitempty"`
	Most   int64  `json:"resident_most_bytes,omitempty"`
	Of     string `json:"of,omitempty"`  // the process that was measured
	Why    string `json:"why,omitempty"` // the reason, if the memory is unknown
}

// Broken lists the violated guarantees with their counts, such as "3 early". It is empty if all held.
func (r *Result) Broken() (out []string) {
	add := func(n int, what string) {
		if n > 0 {
			out = append(out, fmt.Sprintf("%d %s", n, what))
		}
	}
	add(r.Early, "early")
	add(r.Lost, "lost")
	add(r.Duplicates, "twice")
	add(r.DeadLetters, "refused")
	return out
}

// CopyShare returns the scheduler's throughput as a fraction of the baseline, a plain copy between topics. It returns 0 if the
// baseline was not measured.
func (r *Result) CopyShare() float64 {
	if r.Copy.PerSecond == 0 {
		return 0
	}
	return r.Forwards.PerSecond / r.Copy.PerSecond
}
