package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/measure"
)

const (
	// retryGroup is the consumer group that the records of retry have failed for.
	retryGroup = "bench"
	// retriesMost is the scheduler's own max_attempts.
	retriesMost = 5
)

// failures are records as a consumer hands them over that failed at them.
type failures struct {
	born   string // the business topic
	stages int    // how many of the policy's stages they are spread over
}

// stage is the number of the retry that a record asks for.
func (f failures) stage(number int) int { return number%f.stages + 1 }

// make makes records number from, from+1, ...
func (f failures) make(from, n int) []delay.Outgoing {
	records := make([]delay.Outgoing, n)
	for i := range records {
		number := from + i
		offset := strconv.Itoa(number)
		records[i] = delay.Outgoing{
			Key: fmt.Appendf(nil, "key-%010d", number), Value: measure.Noise(nil, uint64(number), valueBytes),
			Headers: []delay.Header{
				header(delay.HeaderTargetGroup, retryGroup),
				header(delay.HeaderRetryCount, strconv.Itoa(f.stage(number))),
				header(delay.HeaderLastErrorClass, "java.net.SocketTimeoutException"),
				header(delay.HeaderLastErrorMsg, "the provider does not answer"),
				header(delay.HeaderOriginalTopic, f.born),
				header(delay.HeaderOriginalPartition, "0"),
				header(delay.HeaderOriginalOffset, offset),
			},
		}
	}
	return records
}

func header(name, value string) delay.Header {
	return delay.Header{Key: []byte(name), Value: []byte(value)}
}

// stagesWithin is how many stages of a policy that doubles its interval, and may add as
// much again, fit into the most that a record is to wait.
func stagesWithin(initial, most time.Duration) int {
	n := 1
	for wait := 4 * initial; n < retriesMost && wait <= most; wait *= 2 {
		n++
	}
	return n
}

// retry sends failures at a rate that is no trouble, and looks at how late each comes back.
func (b *bench) retry(ctx context.Context) error {
	var runs []steadyRun
	for n := range b.o.long() {
		b.say("retry %d of %d: %d failures/s for %v", n+1, b.o.long(), b.o.retryRate, b.o.length)
		r, err := b.retryOnce(ctx, fmt.Sprintf("retry-%d", n+1))
		if err != nil {
			return err
		}
		b.sayLate(r)
		runs = append(runs, r)
	}
	b.reportRetry(runs)
	return nil
}

func (b *bench) retryOnce(ctx context.Context, name string) (r steadyRun, err error) {
	redelivery := "-" + retryGroup + "-redelivery"
	topics, remove, err := b.cluster.createAll(ctx, "retry", redelivery[1:])
	if err != nil {
		return r, err
	}
	defer remove()
	source, target := topics[0], topics[1]
	initial := max(b.o.leastDelay, time.Millisecond)
	p, err := b.begin(ctx, &process{
		brokers: b.cluster.brokers, source: source, budget: budget, retry: fmt.Sprintf("{initial: %v}", initial),
	})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, p.stop()) }()
	f := failures{born: strings.TrimSuffix(target, redelivery), stages: stagesWithin(initial, b.o.mostDelay)}
	sent, err := b.through(ctx, p, name, b.o.retryRate, f.make, &r)
	if err != nil {
		return r, err
	}
	late, err := b.cluster.latenessOfRetries(ctx, source, target, sent, func(number int) time.Duration {
		return initial << (f.stage(number) - 1)
	})
	r.judge(late, sent)
	return r, err
}

// latenessOfRetries reads both topics. When a record is due the scheduler has decided, so
// that is believed only between the interval of its stage after the failure was appended
// and twice as much; what is due outside of that counts as early.
func (c *cluster) latenessOfRetries(ctx context.Context, source, target string, sent int, interval func(number int) time.Duration) (lateness, error) {
	l := lateness{Histogram: measure.NewHistogram()}
	asked := make([]int64, sent) // each is written once, by the goroutine of its partition
	_, err := c.scan(ctx, source, func(_ int32, records []delay.Record) error {
		for i := range records {
			number, err := numberOf(&records[i], sent)
			if err != nil {
				return err
			}
			asked[number] = records[i].Timestamp
		}
		return nil
	})
	if err != nil {
		return l, err
	}
	var mu sync.Mutex
	_, err = c.scan(ctx, target, func(_ int32, records []delay.Record) error {
		mu.Lock()
		defer mu.Unlock()
		for i := range records {
			r := &records[i]
			number, err := numberOf(r, sent)
			if err != nil {
				return err
			}
			due, wait := dueHeader(r), interval(number).Milliseconds()
			if r.Timestamp < due || due < asked[number]+wait || due > asked[number]+2*wait {
				l.early++
			}
			l.Add(r.Timestamp - due)
		}
		return nil
	})
	return l, err
}

// numberOf is the number of a record, which its key tells.
func numberOf(r *delay.Record, below int) (int, error) {
	n, err := strconv.Atoi(strings.TrimPrefix(string(r.Key), "key-"))
	if err != nil || n < 0 || n >= below {
		return 0, fmt.Errorf("%s/%d at offset %d was not written by this run: key %q", r.Topic, r.Partition, r.Offset, r.Key)
	}
	return n, nil
}

// dueHeader is when the scheduler says that a record was due; 0: it does not.
func dueHeader(r *delay.Record) (due int64) {
	for _, h := range r.Headers {
		if string(h.Key) == delay.HeaderDelayDue {
			due, _ = strconv.ParseInt(string(h.Value), 10, 64) // else it counts as early
		}
	}
	return due
}

func (b *bench) reportRetry(runs []steadyRun) {
	p50 := per(runs, func(r steadyRun) float64 { return float64(r.late.P50) })
	p99 := per(runs, func(r steadyRun) float64 { return float64(r.late.P99) })
	name := "retry " + short(b.o.retryRate) + " failures/s"
	b.report.judge(goalRetryP99, figure{
		Name: name + ": p99 lateness", Value: median(p99), Unit: "ms", Runs: p99,
		Text: fmt.Sprintf("%.0f ms (p50: %.0f ms, timer: %.2f ms)", median(p99), median(p50), median(per(runs, func(r steadyRun) float64 { return r.timer.P99 }))),
		Note: fmt.Sprintf("Failures are written to a retry topic for %v and return on a redelivery topic. "+
			"Their retry counts select backoff intervals from %v upwards, with full jitter.", b.o.length, max(b.o.leastDelay, time.Millisecond)),
	})
	b.reportWorst(name, runs)
}
