package figures

import "time"

// Activity counts the records that one process has forwarded recently.
type Activity struct {
	// Recent covers the last 60 to 70 seconds, or the time since the start if that is shorter.
	Recent Period
	Total  Period // the time since the start
}

// Period counts the records that were acknowledged in a period of time.
type Period struct {
	End          time.Time // UTC
	Length       time.Duration
	Forwarded    int64
	DeadLettered int64 // dead letters written by the scheduler, not by consumers
	// P50, P99 and Max describe the lateness of the forwarded records. They are zero if none was forwarded.
	P50, P99, Max Lateness
	// Within is a cumulative histogram: Within[i] counts the forwarded records that were at most LatenessBuckets[i] seconds
	// late.
	Within [len(LatenessBuckets)]int64
}

// LatenessBuckets are the bucket bounds, in seconds, of the metric delay_scheduler_lateness_seconds. The status reports that
// members exchange use the same bounds.
var LatenessBuckets = [...]float64{.001, .002, .005, .01, .02, .05, .1, .2, .5, 1, 2, 5, 10, 30, 60, 300, 900, 3600}

// SetPercentiles computes P50, P99 and Max from Forwarded and Within.
func (p *Period) SetPercentiles() {
	percentile := func(percent int64) (l Lateness) {
		for i := 0; i < len(LatenessBuckets) && p.Forwarded > 0; i++ {
			l.Bound = time.Duration(LatenessBuckets[i]*1000) * time.Millisecond
			l.Above = p.Within[i]*100 < p.Forwarded*percent
			if !l.Above {
				break
			}
		}
		return l
	}
	p.P50 = percentile(50)
	p.P99 = percentile(99)
	p.Max = percentile(100)
}

// ForwardedPerSecond is the average rate of forwarded records.
func (p Period) ForwardedPerSecond() float64 { return p.perSecond(p.Forwarded) }

// DeadLetteredPerSecond is the average rate of dead letters.
func (p Period) DeadLetteredPerSecond() float64 { return p.perSecond(p.DeadLettered) }

// perSecond returns n divided by the period's length in seconds. A period shorter than a second counts as one second,
// so that the first record does not show as a high rate.
func (p Period) perSecond(n int64) float64 { return float64(n) / max(p.Length.Seconds(), 1) }

// Lateness is the time from a record's due time to its acknowledgement, rounded up to a bucket of the metric
// delay_scheduler_lateness_seconds. The bucket bounds are 1, 2, 5, 10 ms and so on.
type Lateness struct {
	Bound time.Duration // the lateness was at most this
	Above bool          // the lateness exceeded even the highest bucket bound, which is in Bound
}
