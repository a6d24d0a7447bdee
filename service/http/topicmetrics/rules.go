package topicmetrics

// rule says how a gauge's values for the partitions of a topic are combined into one.
type rule int

const (
	sum rule = iota
	maximum
	minimum
	earliest // the minimum of timestamps, where 0 means none
	omit
)

// rules says how to aggregate each metric that has a partition label. All of them are gauges. Counters
// have no partition label, because their sum would fall when a partition moves to another member.
var rules = map[string]rule{
	"delay_scheduler_awaiting_payload_records":      sum,
	"delay_scheduler_completed_above_watermark":     sum,
	"delay_scheduler_far_records":                   sum,
	"delay_scheduler_kept_back_records":             sum,
	"delay_scheduler_limited_records":               sum,
	"delay_scheduler_name_index_bytes":              sum,
	"delay_scheduler_overdue_not_in_flight_records": sum,
	"delay_scheduler_pending_bytes":                 sum,
	"delay_scheduler_pending_records":               sum,
	"delay_scheduler_retention_at_risk_records":     sum,

	// The log end and the read position are summed, because the dashboard shows their difference as a topic's unread records.
	"delay_scheduler_log_end_offset":  sum,
	"delay_scheduler_position_offset": sum,

	"delay_scheduler_completed_set_bytes":       maximum, // Show the largest, because the size limit applies to each partition.
	"delay_scheduler_oldest_overdue_seconds":    maximum,
	"delay_scheduler_oldest_retry_seconds":      maximum,
	"delay_scheduler_read_barrier_wait_seconds": maximum,

	"delay_scheduler_rebuild_share":            minimum,
	"delay_scheduler_retention_margin_seconds": minimum,
	"delay_scheduler_uncarried_seconds_left":   minimum,

	"delay_scheduler_next_due_timestamp_seconds":        earliest,
	"delay_scheduler_payload_horizon_timestamp_seconds": earliest,

	"delay_scheduler_watermark_offset": omit,
}

func (r rule) combine(a, b float64) float64 {
	switch {
	case r == sum:
		return a + b
	case r == maximum, r == earliest && (a == 0 || b == 0):
		return max(a, b)
	default:
		return min(a, b)
	}
}
