package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/dev/load"
)

// The sizes, in bytes, of a generated record's parts. A record has three headers both before and after the scheduler forwards it,
// which keeps forwarding comparable with a plain topic copy.
const (
	valueBytes = 200
	keyBytes   = 14
	traceBytes = 16
	dueDigits  = 13 // digits of an epoch time in ms
)

const (
	traceHeader = "trace-id"
	// linger is how long the benchmark's producers wait to fill a batch. It equals the scheduler's default for forward.linger.
	linger = 5 * time.Millisecond
	// farAhead is the delay of records that must stay pending for the whole run.
	farAhead = 24 * time.Hour
)

// generator returns n records, numbered from first.
type generator func(first, n int) []delay.Outgoing

// recipe describes the delayed records to generate. Each has its own key and value. The value begins with the
// due time, so that measuring lateness does not depend on headers that the scheduler writes.
type recipe struct {
	target string
	// moreTargets get the same part of the records as target, at random.
	moreTargets []string
	due         func(number int) time.Time
	// size returns the length of a record's value. If it is nil, the length is valueBytes.
	size func(number int) int
	// named gives each record a delay-name header, with the record's key as its value. The scheduler does not forward that header.
	named bool
	// compressible makes all but the first sixteenth of the value zeros.
	compressible bool
}

// at returns a function that gives every record the same due time.
func at(due time.Time) func(int) time.Time { return func(int) time.Time { return due } }

// dueFar returns a function that gives every record the same due time, long after the run ends.
func dueFar() func(int) time.Time { return at(time.Now().Add(farAhead)) }

// dueWithin returns a function that gives each record a random due time in a period.
func dueWithin(from time.Time, length time.Duration) func(int) time.Time {
	return func(int) time.Time { return from.Add(rand.N(length)) }
}

// randomDue returns a due time after a random delay between the flags -least-delay and -most-delay.
func (b *bench) randomDue(int) time.Time {
	return time.Now().Add(b.o.leastDelay + rand.N(b.o.mostDelay-b.o.leastDelay+1))
}

// mixedDues returns a function that picks due times for pending+done records, in random order. `done` of them are due at once.
// The other `pending` are due after the run, spread over span.
func mixedDues(pending, done int, span time.Duration) func(int) time.Time {
	far := dueWithin(time.Now().Add(farAhead), span)
	return func(number int) time.Time {
		if rand.IntN(pending+done) < done {
			done--
			return time.Now()
		}
		pending--
		return far(number)
	}
}

func (r recipe) valueBytes(number int) int {
	if r.size == nil {
		return valueBytes
	}
	return r.size(number)
}

// make generates n records, numbered from first. To save allocations, their keys, values and headers are slices of shared buffers.
func (r recipe) make(first, n int) []delay.Outgoing {
	records, headers := make([]delay.Outgoing, n), make([]delay.Header, 0, 4*n)
	size := n * (keyBytes + traceBytes + dueDigits)
	for i := range n {
		size += r.valueBytes(first + i)
	}
	free := make([]byte, 0, size)
	take := func(filled []byte) []byte {
		free = filled[len(filled):]
		return slices.Clip(filled)
	}
	targets := per(append([]string{r.target}, r.moreTargets...), func(name string) []byte { return []byte(name) })
	for i := range records {
		number := first + i
		key := take(appendKey(free, number))
		due := take(strconv.AppendInt(free, r.due(number).UnixMilli(), 10))
		value := take(load.Noise(append(free, due...), uint64(number), r.valueBytes(number)-len(due)))
		if r.compressible {
			clear(value[max(len(value)/16, len(due)):])
		}
		start := len(headers)
		headers = append(headers,
			delay.Header{Key: []byte(traceHeader), Value: take(load.Noise(free, ^uint64(number), traceBytes))},
			delay.Header{Key: []byte(delay.HeaderTargetTopic), Value: targets[rand.IntN(len(targets))]},
			delay.Header{Key: []byte(delay.HeaderDeliverAt), Value: due})
		if r.named {
			headers = append(headers, delay.Header{Key: []byte(delay.HeaderDelayName), Value: key})
		}
		records[i] = delay.Outgoing{Key: key, Value: value, Headers: slices.Clip(headers[start:])}
	}
	return records
}

func appendKey(b []byte, number int) []byte { return fmt.Appendf(b, "key-%010d", number) }

func header(name, value string) delay.Header {
	return delay.Header{Key: []byte(name), Value: []byte(value)}
}

// withHeaders returns a generator of records that have the usual key and value size, and the given headers.
func withHeaders(headers func(number int) []delay.Header) generator {
	return func(first, n int) []delay.Outgoing {
		records := make([]delay.Outgoing, n)
		for i := range records {
			number := first + i
			records[i] = delay.Outgoing{Key: appendKey(nil, number), Value: load.Noise(nil, uint64(number), valueBytes), Headers: headers(number)}
		}
		return records
	}
}

func (g generator) edited(edit func(*delay.Outgoing)) generator {
	return func(first, n int) []delay.Outgoing {
		records := g(first, n)
		for i := range records {
			edit(&records[i])
		}
		return records
	}
}

// from returns a generator whose record numbers begin at start.
func (g generator) from(start int) generator {
	return func(first, n int) []delay.Outgoing { return g(start+first, n) }
}

func (c *cluster) newSender(linger time.Duration) *load.Sender {
	return must(load.NewSender(produce.Options{Options: c.options(), Linger: linger, Compression: c.compression}))
}

// withSender calls write with a new sender, and waits until its records are acknowledged.
func (c *cluster) withSender(ctx context.Context, linger time.Duration, write func(*load.Sender)) {
	s := c.newSender(linger)
	defer func() { _ = s.Close(ctx) }() // The sender is already closed unless write failed.
	write(s)
	check(s.Close(ctx))
}

// send writes records to a topic according to a plan, and returns the size of their payloads.
func (c *cluster) send(ctx context.Context, topic string, plan load.Plan, generate generator) (bytes int64) {
	c.withSender(ctx, linger, func(s *load.Sender) {
		must(plan.Run(ctx, time.Now(), func(_ time.Time, first, n int) error {
			records := generate(first, n)
			bytes += load.Payload(records)
			return s.Send(ctx, topic, records)
		}))
	})
	return bytes
}

// fill writes n records as fast as possible, and returns the size of their payloads.
func (b *bench) fill(ctx context.Context, topic string, n int, generate generator) (bytes int64) {
	began := time.Now()
	bytes = b.cluster.send(ctx, topic, load.Plan{Count: n}, generate)
	b.say("  %d records written in %v", n, time.Since(began).Round(10*time.Millisecond))
	return bytes
}

// compressing returns a copy of b that writes compressed batches.
func (b *bench) compressing() *bench {
	own := *b
	own.cluster = new(*b.cluster)
	own.cluster.compression = "zstd"
	return &own
}

// pace writes rate records per second for the duration of the flag -for, and returns how many it wrote.
func (b *bench) pace(ctx context.Context, topic string, rate int, generate generator) (sent int) {
	sent = int(b.o.length.Seconds() * float64(rate))
	b.cluster.send(ctx, topic, load.Plan{Count: sent, Rate: float64(rate)}, generate)
	return sent
}

// timeoutFor returns a generous timeout for any operation on n records.
func timeoutFor(n int) time.Duration {
	return time.Minute + time.Duration(n)*time.Second/2000
}
