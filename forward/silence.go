package forward

import (
	"fmt"
	"slices"
	"time"
)

// silentAfter is how long a record may go unanswered before its target is reported. A
// target that refuses is in trouble at once; one that says nothing, or nothing for one of
// its partitions, is asked again by the producer for as long as it takes.
const silentAfter = 10 * time.Second

// unanswered counts a lane's records in flight by the second in which they were handed
// over, ascending.
type unanswered []handed

type handed struct {
	second int32 // of the boot clock
	n      int
}

func secondOf(at time.Duration) int32 { return int32(at / time.Second) }

func (u *unanswered) add(second int32, n int) {
	i := u.find(second)
	if i == len(*u) || (*u)[i].second != second {
		*u = slices.Insert(*u, i, handed{second: second})
	}
	(*u)[i].n += n
}

func (u *unanswered) remove(second int32, n int) {
	i := u.find(second)
	if (*u)[i].n -= n; (*u)[i].n == 0 {
		*u = slices.Delete(*u, i, i+1)
	}
}

// find looks from the end: most are answered within the second.
func (u *unanswered) find(second int32) int {
	i := len(*u)
	for i > 0 && (*u)[i-1].second >= second {
		i--
	}
	return i
}

// throttler is a Producer that knows when a quota is the only cause of a topic's delay.
type throttler interface{ Throttled(topic string) bool }

// stalled says what has gone unanswered for too long, or nothing. Called with mu held.
func (f *Forwarder) stalled(l *lane, at time.Duration) (detail string, throttled bool) {
	u, n := l.waits, 0
	for _, h := range u {
		if secondOf(at)-h.second < secondOf(silentAfter) {
			break
		}
		n += h.n
	}
	if n == 0 {
		return "", false
	}
	lasts := time.Duration(secondOf(at)-u[0].second) * time.Second
	if p, ok := f.producer.(throttler); ok && p.Throttled(l.target) {
		return fmt.Sprintf("throttled by a broker quota for %v; stalled records: %d", lasts, n), true
	}
	return fmt.Sprintf("no produce response for %v; stalled records: %d", lasts, n), false
}
