package forward

import (
	"fmt"
	"slices"
	"time"
)

// stalledAfter is how long a record may go without a produce response before its target is reported as degraded. A timeout is
// needed because the producer keeps retrying an unresponsive broker and reports no error.
const stalledAfter = 10 * time.Second

// unanswered counts a lane's records in flight by the second in which they were sent, oldest first. It shows
// when a broker has stopped responding.
type unanswered []sentIn

type sentIn struct {
	second int32 // boot time in seconds
	n      int
}

func secondOf(at time.Duration) int32 { return int32(at / time.Second) }

func (u *unanswered) add(second int32, n int) {
	i := u.find(second)
	if i == len(*u) || (*u)[i].second != second {
		*u = slices.Insert(*u, i, sentIn{second: second})
	}
	(*u)[i].n += n
}

func (u *unanswered) remove(second int32, n int) {
	i := u.find(second)
	(*u)[i].n -= n
	if (*u)[i].n == 0 {
		*u = slices.Delete(*u, i, i+1)
	}
}

// find returns the index of a send time, or where to insert it. It searches from the end, since most
// records are acknowledged within a second.
func (u *unanswered) find(second int32) int {
	i := len(*u)
	for i > 0 && (*u)[i-1].second >= second {
		i--
	}
	return i
}

// stalled returns a message about the lane's records that have had no produce response for stalledAfter, or "" if there are
// none. throttled is true if a broker quota is the cause. Called with mu held.
func (f *Forwarder) stalled(l *sharedLane, at time.Duration) (detail string, throttled bool) {
	u := l.unanswered
	n := 0
	for _, h := range u {
		if secondOf(at)-h.second < secondOf(stalledAfter) {
			break
		}
		n += h.n
	}
	if n == 0 {
		return "", false
	}
	lasts := time.Duration(secondOf(at)-u[0].second) * time.Second
	if p := f.producer.current; p != nil && p.Throttled(l.target) {
		return fmt.Sprintf("throttled by a broker quota for %v; stalled records: %d", lasts, n), true
	}
	return fmt.Sprintf("no produce response for %v; stalled records: %d", lasts, n), false
}
