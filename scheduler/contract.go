package scheduler

import (
	"time"

	"delay-scheduler/bucket"
	"delay-scheduler/delay"
)

// Port is one partition's connection to the forwarder. Only that partition's goroutine uses it.
type Port interface {
	// Send offers entries for one target in order and returns how many were accepted. Ready is signalled when there is
	// capacity for more.
	Send(target string, entries []bucket.Entry) int
	// Apart returns the isolated (failing) partitions of an otherwise healthy target. The caller must pass the records for those
	// partitions to SendPart, not to Send.
	Apart(target string) []delay.Part
	// SendPart is like Send, for one isolated partition of a target.
	SendPart(target string, part delay.Part, entries []bucket.Entry) int
	// SendDeadLetters is like Send, for entries that go to the dead-letter topic.
	SendDeadLetters(entries []bucket.Entry) int
	// Parked reports whether a target accepts no record, without offering one.
	Parked(target string) bool
	// StopWaiting says that no records wait for a target any more, so that the port stops reporting that it fails.
	StopWaiting(target string)
	// Expect prefetches the metadata of a target whose records are due soon. It may be repeated.
	Expect(target string)
	// Drain calls its argument for each entry whose send has had an outcome since the last Drain.
	Drain(func(e bucket.Entry, o delay.Outcome))
	// Ready is signalled when Drain has outcomes or Send can accept more. The channel has capacity 1.
	Ready() <-chan struct{}
	// InFlight counts the entries that the port has accepted and Drain has not yet reported.
	InFlight() int
	// EachInFlight reports the offsets of those entries.
	EachInFlight(func(offset int64))
	// EachSendTime reports when those entries were sent to their targets, in epoch ms. It leaves out dead letters.
	EachSendTime(func(at int64))
	// Held counts the entries in flight that wait for an unavailable dead-letter topic. The caller must not let them block other
	// records.
	Held() int
	// SetLease sets the boot time after which nothing is produced.
	SetLease(until time.Duration)
	// Withdraw takes back the entries not yet given to a Kafka producer; Drain reports them. Send accepts nothing until Resume.
	Withdraw()
	Resume()
	// Abandon stops waiting for the entries in flight, and reports them all as in doubt (possibly delivered).
	Abandon()
	Close()

	// Under exactly-once, a port collects records for a transaction instead of producing them. They count as in flight. Only then
	// are the methods below called.

	// Batched counts the records that wait for a transaction. full means that the batch has no capacity for further due
	// records, so the transaction should begin now. Port.Ready is signalled when n or full changes.
	Batched() (n int, full bool)
	// Batch appends to dst the entries that wait for a transaction. An entry whose target has failed is left out, and goes back
	// to the partition unsent.
	Batch(dst []bucket.Entry) []bucket.Entry
	// Seal closes the batch and returns the transaction's records in sending order. They are the entries from the latest call of
	// Batch, up to and including the given (due time, offset) key. The later entries go back to the partition unsent.
	Seal(last bucket.Key) []delay.Outgoing
	// Unbatch gives all batched records back to the partition unsent, so that they do not overtake those of a failed transaction.
	Unbatch()
}

// Outlet opens a Port to the forwarder for each source partition.
type Outlet interface {
	Open(topic string, partition int32, rules *delay.Rules) Port
}

// Policy says when a failed record is retried. Next returns the backoff, or a non-empty refusal that says why the record
// gets no further retry.
type Policy interface {
	Next(attempt int32, identity uint64, base, firstFailure int64) (interval time.Duration, refusal string)
}

// Guard is a circuit breaker for each target of a retry source. It opens when most retries fail
// again. All partitions of the source share it concurrently. Times are on the boot clock.
type Guard interface {
	// Take returns how many of n retries may be sent now, and counts them as sent. The second result, out, is true while the
	// breaker is open. Only probes may then be sent, and they do not count against the retry limit.
	Take(target string, n int, now time.Duration) (may int, out bool)
	// GiveBack refunds n records that Take allowed but that were not sent.
	GiveBack(target string, n int)
	// Failed tells the breaker that a retry has failed again, and how long ago. trial is true if the retry was a probe, that is, some
	// process sent it while the breaker was open.
	Failed(target string, trial bool, ago, now time.Duration)
	// Snoozed tells the breaker that the consumer has snoozed a retry. That is neither a failure nor a success. age is the time
	// since the retry was due. The other arguments are as for Failed.
	Snoozed(target string, trial bool, age, ago, now time.Duration)
}

// Limit is a target's current pause or rate limit. The zero value means no limit.
type Limit struct {
	Paused bool
	Rate   float64 // records a second that this process may send; 0: any number
}

// Limiter pauses targets and caps their rates. All partitions share it concurrently, and no method
// may block. Dead letters do not pass through it.
type Limiter interface {
	// Take returns how many of n due records may be sent now, and counts those as sent. The caller offers the remaining records
	// again: at least every second under a pause, and otherwise every 50 ms. now is on the boot clock.
	Take(target string, n int, now time.Duration) (may int, limit Limit)
	// GiveBack refunds n records that Take allowed but that were not sent.
	GiveBack(target string, n int)
	// Pace returns the rate limiter for one source partition's queue for the target, or nil if the target has no rate limit. It
	// shares the limit fairly among the source partitions.
	Pace(target string) Pace
	// Paused reports whether the target is paused, without using up any of its rate. A partition can thus drop a paused target's
	// payloads before they are due.
	Paused(target string) bool
	// KnowsPauses is false until the Limiter has learned which targets are paused.
	KnowsPauses() bool
}

// TenantLimiter pauses the tenants of a target and caps their rates. A record must pass both it and the Limiter. All partitions
// share it concurrently, and no method may block. A target is a topic that records are sent to, so it may be a redelivery topic.
// A tenant is a result of tenant.Name, and never empty. Times are on the boot clock.
type TenantLimiter interface {
	// RestrictsTenants reports whether any tenant of the target is paused, or may have a rate. It is called for each batch.
	RestrictsTenants(target string) bool
	// TenantLimit returns a tenant's pause and its rate for the whole group. It is called for each tenant with due records, so
	// it keeps no state. If this process has used up the rate, from is when it allows the next record.
	TenantLimit(target, tenant string, now time.Duration) (limit Limit, from time.Duration)
	// TenantPace returns the rate limiter for one source partition's records of a tenant, or nil if the tenant has no rate.
	TenantPace(target, tenant string) TenantPace
}

// TenantPace is the Pace of a tenant. It exists only around the tenant's turns. A Take of 0 records with some waiting asks the
// group for a share of the rate in advance. One with none waiting says that the turn is over.
type TenantPace interface {
	Pace
	// Done reports that n of the records of Sent have an outcome. They count against the rate from Take until a window after
	// that, or not at all if they were certainly not produced.
	Done(n int, produced bool, now time.Duration)
}

// TenantBacklog is the number of a tenant's due records that wait for a target in this process.
type TenantBacklog struct {
	Target, Tenant string // Tenant is empty for the records without one
	Waiting        int
}
