package targets

import (
	"strings"
	"time"

	"delay-scheduler/service/cluster/status"
)

// Status is what the members report about a target.
type Status struct {
	Pending int `json:"pending"`
	Waiting int `json:"waiting"` // the pending records that are due and not in flight
	Limited int `json:"limited"` // the due records that wait for a pause or a rate limit
	// Failure is empty, or says how sends fail: FailureAll, FailurePartitions or FailureBreaker.
	Failure     string    `json:"failure,omitempty"`
	FailingOn   []string  `json:"failing_on,omitempty"` // the members that see the failure
	Partitions  []string  `json:"failing_partitions,omitempty"`
	LastError   string    `json:"last_error,omitempty"` // withheld from untrusted callers, as in the console
	LastErrorAt time.Time `json:"last_error_at,omitzero"`
	// PauseIgnoredBy names the members that still send to the target, although a pause is stored.
	PauseIgnoredBy []string `json:"pause_ignored_by,omitempty"`
}

// The values of Status.Failure.
const (
	FailureAll        = "failing"
	FailurePartitions = "failing_in_part"
	FailureBreaker    = "breaker_open"
)

// StatusOf converts the members' merged reports about a target to a Status. LastError is set only if trusted is true.
func StatusOf(t *status.Target, trusted bool) Status {
	s := Status{Pending: t.Pending, Waiting: t.Waiting, Limited: t.Limited, Partitions: t.Partitions, LastErrorAt: t.LastErrorAt}
	s.PauseIgnoredBy = t.PauseIgnoredBy
	switch {
	case t.Failing != nil:
		s.Failure = FailureAll
	case len(t.Partitions) > 0:
		s.Failure = FailurePartitions
	case t.Outage != nil && t.Outage.Out:
		s.Failure = FailureBreaker
	}
	if s.Failure != "" {
		s.FailingOn = t.FailingOn
	}
	if trusted {
		s.LastError = t.LastError
	}
	return s
}

// State returns a short label for a table, such as "paused, failing". It returns "" if the target is neither
// paused nor failing.
func (s Status) State(paused bool) string {
	var words []string
	switch {
	case len(s.PauseIgnoredBy) > 0:
		words = append(words, "pause not in force")
	case paused:
		words = append(words, "paused")
	}
	if s.Failure != "" {
		words = append(words, strings.ReplaceAll(s.Failure, "_", " "))
	}
	return strings.Join(words, ", ")
}
