package sample

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"delay-scheduler/delay"
)

// A stream generates one kind of event in the sample shop. It divides time into slots, with at most one event per slot. Events are
// deterministic, so generating the same period twice gives the same events.
type stream struct {
	name string
	slot time.Duration
	// history is how far into the past events are generated at start-up, to create pending records and old dead letters.
	history time.Duration
	// chance returns the probability that an event happens in the time slot at the given time.
	chance func(time.Time) float64
	emit   func(*event)
}

// event is one simulated action in the shop, such as an order. Its methods emit a record only if the record's time is in the
// period being generated, (from, now].
type event struct {
	*rand.Rand
	id int // a six-digit number derived from the event's time, for use in keys
	at time.Time

	from, now time.Time
	out       *[]delay.Outgoing
}

// liveWithin is the longest pause of the generator after which it still produces every record that it missed. After a longer
// pause, such as a restart, it leaves out the records that would already be overdue.
const liveWithin = time.Minute

// traffic returns the records of the period (from, now].
func traffic(from, now time.Time) []delay.Outgoing {
	var out []delay.Outgoing
	for _, s := range streams {
		s.generate(from, now, &out)
	}
	return out
}

func (s stream) generate(from, now time.Time, out *[]delay.Outgoing) {
	if oldest := now.Add(-s.history); from.Before(oldest) {
		from = oldest
	}
	name := fnv.New64()
	_, _ = name.Write([]byte(s.name))
	slotMS := s.slot.Milliseconds()
	// Include events shortly before the requested period, because their cancel records may fall within the period.
	for n := from.Add(-maxCancelAfter).UnixMilli() / slotMS; n*slotMS <= now.UnixMilli(); n++ {
		r := rand.New(rand.NewPCG(name.Sum64(), uint64(n)))
		at := time.UnixMilli(n*slotMS + r.Int64N(slotMS))
		if r.Float64() < s.chance(at) {
			s.emit(&event{Rand: r, id: int(100_000 + n%900_000), at: at, from: from, now: now, out: out})
		}
	}
}

func (e *event) inPeriod(t time.Time) bool { return t.After(e.from) && !t.After(e.now) }

func (e *event) between(low, high time.Duration) time.Duration {
	return low + time.Duration(e.Int64N(int64(high-low))).Truncate(time.Millisecond)
}

// publish writes r to its topic, with the time of the event.
func (e *event) publish(r delay.Outgoing) {
	if e.inPeriod(e.at) {
		r.Timestamp = e.at.UnixMilli()
		*e.out = append(*e.out, r)
	}
}

// schedule writes the record to the business topic's delay topic. The parameter after is its delay, counted from the event.
func (e *event) schedule(business string, after time.Duration, r delay.Outgoing) {
	left := e.at.Add(after).Sub(e.now)
	if !e.inPeriod(e.at) || left < 0 && e.now.Sub(e.from) > liveWithin {
		return
	}
	r.Headers = append(r.Headers,
		header(delay.HeaderTargetTopic, r.Topic), header(delay.HeaderDelayMS, strconv.FormatInt(max(left.Milliseconds(), 0), 10)))
	r.Topic = delayTopic(business)
	r.Timestamp = e.now.UnixMilli()
	*e.out = append(*e.out, r)
}

// maxCancelAfter is the longest time between an event and its cancel.
const maxCancelAfter = 2 * time.Minute

// cancel writes a cancel for a named record, unless that record is already due. Counted from the event, after is when the cancel
// is written and due is when the record falls due.
func (e *event) cancel(business string, after, due time.Duration, key, name string) {
	if e.inPeriod(e.at.Add(after)) && e.at.Add(due).After(e.now) {
		*e.out = append(*e.out, delay.Outgoing{
			Topic: delayTopic(business), Key: []byte(key), Headers: []delay.Header{header(delay.HeaderDelayCancel, name)},
		})
	}
}

func delayTopic(business string) string { return delay.DefaultLayout(business).Delay[0] }

func header(key, value string) delay.Header {
	return delay.Header{Key: []byte(key), Value: []byte(value)}
}

// phase is the position of t in a repeating period, from 0 to 1.
func phase(t time.Time, period time.Duration) float64 {
	return float64(t.UnixMilli()%period.Milliseconds()) / float64(period.Milliseconds())
}

// waves returns a function from time to a probability between low and 1. It averages cosine waves with the given periods.
func waves(low float64, periods ...time.Duration) func(time.Time) float64 {
	return func(t time.Time) float64 {
		var sum float64
		for _, p := range periods {
			sum += (1 - math.Cos(2*math.Pi*phase(t, p))) / 2
		}
		return low + (1-low)*sum/float64(len(periods))
	}
}

// bursts returns a function from time to a probability: 1 during a burst, and rest otherwise. Each period begins with a burst of
// the given length.
func bursts(length, period time.Duration, rest float64) func(time.Time) float64 {
	return func(t time.Time) float64 {
		if phase(t, period) < float64(length)/float64(period) {
			return 1
		}
		return rest
	}
}

// rising returns a probability over time that grows from 0 to 1 during each period.
func rising(period time.Duration) func(time.Time) float64 {
	return func(t time.Time) float64 { return math.Pow(phase(t, period), 3) }
}

func always(time.Time) float64 { return 1 }
