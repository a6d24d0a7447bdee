package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
)

const (
	// retryGroup is the target-group header of the generated retry records: the consumer group that failed to process them.
	retryGroup = "bench"
	// maxAttempts is the default of a retry policy's max_attempts.
	maxAttempts = 5
)

// failures describes the records that a consumer writes to a retry topic.
type failures struct {
	topic  string // the business topic
	stages int    // the highest retry-count among the records; the lowest is 1
}

// retryCount returns the retry-count header of the record with that number.
func (f failures) retryCount(number int) int { return number%f.stages + 1 }

func (f failures) headers(number int) []delay.Header {
	return []delay.Header{
		header(delay.HeaderTargetGroup, retryGroup),
		header(delay.HeaderRetryCount, strconv.Itoa(f.retryCount(number))),
		header(delay.HeaderLastErrorClass, "java.net.SocketTimeoutException"),
		header(delay.HeaderLastErrorMsg, "the provider does not answer"),
		header(delay.HeaderOriginalTopic, f.topic),
		header(delay.HeaderOriginalPartition, "0"),
		header(delay.HeaderOriginalOffset, strconv.Itoa(number)),
	}
}

// stagesWithin returns how many consecutive retries are sure to wait no longer than longest. The backoff starts at initial and
// doubles with each retry, and jitter can double it again.
func stagesWithin(initial, longest time.Duration) int {
	n := 1
	for wait := 4 * initial; n < maxAttempts && wait <= longest; wait *= 2 {
		n++
	}
	return n
}

// retry measures how late failed records are redelivered, at a rate that does not overload the scheduler.
func (b *bench) retry(ctx context.Context) {
	runs := repeat(b.o.longRuns(), func(n int) steadyRun { return b.retryOnce(ctx, fmt.Sprintf("retry-%d", n)) })
	b.reportLateness(goalRetryP99, "retry "+short(b.o.retryRate)+" failures/s", runs)
}

func (b *bench) retryOnce(ctx context.Context, name string) steadyRun {
	b.say("%s: %d failures/s for %v", name, b.o.retryRate, b.o.length)
	const redelivery = retryGroup + "-redelivery"
	f := &fixture{b: b}
	defer f.close()
	f.source, f.target = f.topic(ctx, "retry"), f.topic(ctx, redelivery)
	initial := max(b.o.leastDelay, time.Millisecond)
	p := f.start(ctx, settings{retry: fmt.Sprintf("{initial: %v}", initial)})
	failed := failures{topic: strings.TrimSuffix(f.target, "-"+redelivery), stages: stagesWithin(initial, b.o.mostDelay)}
	r := b.sendSteadily(ctx, p, name, b.o.retryRate, withHeaders(failed.headers))
	delivered := b.cluster.readWith(ctx, f.target, dueHeader)
	r.check(delivered)

	// Check that the scheduler gave each retry a due time within the allowed backoff. The report counts a violation as "early".
	failedAt := map[int32]int64{}
	for _, d := range b.cluster.readWith(ctx, f.source, noDue) {
		failedAt[d.number] = d.appended
	}
	for _, d := range delivered {
		chosen, backoff := d.due-failedAt[d.number], initial.Milliseconds()<<(failed.retryCount(int(d.number))-1)
		if d.appended >= d.due && (chosen < backoff || chosen > 2*backoff) {
			r.early++
		}
	}
	b.sayLate(r)
	return r
}

// dueHeader returns the due time that the scheduler wrote into a record's delay-due header.
func dueHeader(r *delay.Record) (int64, error) {
	return strconv.ParseInt(string(delay.Find(r.Headers, delay.HeaderDelayDue)), 10, 64)
}
