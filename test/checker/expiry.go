package main

import (
	"strconv"
	"time"
)

// overdueHeader is a header that only the checker uses. It says by how many ms the record was overdue when it was produced.
const overdueHeader = "overdue-ms"

// maxLateness returns a source topic's max_lateness, or 0.
func (r *run) maxLateness(topic string) time.Duration {
	switch topic {
	case r.source():
		return r.o.lateness
	case r.retrySource():
		return r.o.retryLateness
	}
	return 0
}

// expiredAs reports whether c is a dead letter that max_lateness justifies.
func (a sourceRecord) expiredAs(c arrived) bool {
	return a.lateness > 0 && c.at > a.due+a.lateness && value(c.record, "dlq-reason") == expired
}

// mustExpire reports whether the record was beyond max_lateness before any scheduler could read it. A late delivery alone proves
// nothing, because a record does not expire while it is being sent.
func (a sourceRecord) mustExpire() bool {
	overdue, _ := strconv.ParseInt(value(a.record, overdueHeader), 10, 64)
	rescheduled := a.version(a.due) > 0
	return a.lateness > 0 && overdue > a.lateness && !rescheduled
}
