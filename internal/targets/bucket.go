package targets

import "time"

const (
	// burstTime sets a token bucket's capacity: the tokens that accrue in this time. Lanes ask for tokens
	// twice in that time, so the bucket does not overflow if a request is late.
	burstTime = 100 * time.Millisecond
	// catchUp is how much faster than its share's rate a member may send, to fill a window whose grant came late.
	catchUp = 1.5
	// A lane that has to wait asks again after minRetry to maxRetry. With maxRetry alone, room in the window would
	// go unused for up to 5% of the time.
	minRetry = 5 * time.Millisecond
	maxRetry = burstTime / 2
	// refusedFor is how long a lane's backlog is not claimed for after the lane could not send what it was allowed.
	refusedFor = 2 * time.Second
)

// bucket is this process's state for one rate-limited target. The window's count keeps the ceiling, the tokens spread the
// records over the window, and the queue spreads them over the lanes. Times are kafka.BootTime values.
type bucket struct {
	limit *limit
	sends sends // records whose outcome is less than a window ago
	taken int   // records that were allowed, and have no outcome yet
	queue queue
	// direct is the lane of those who call Limiter.Take.
	direct pace

	tokens  float64
	filled  time.Duration
	created time.Duration
	asked   time.Duration // when a lane last asked

	grant
	inherited time.Duration // until when a process that has ended may have a record in the window
	ticket    int64         // see state.Claim
	announced bool          // the last report said that this member needs some of the limit
}

func newBucket(lim *limit, now time.Duration) *bucket {
	return &bucket{limit: lim, filled: never, created: now, asked: never, inherited: never}
}

// used returns how many records count against the window now.
func (b *bucket) used(now time.Duration) int {
	b.sends.expire(now)
	return b.sends.total + b.taken
}

// take allows a lane up to n of its waiting records, given how many this process may have in the window, and how many
// of those in flight. again is when the lane should ask for the rest.
func (b *bucket) take(p *pace, n, waiting, allowance, maxInFlight int, now time.Duration) (may int, again time.Duration) {
	rate := min(catchUp*b.limit.rate(max(allowance, 1)), b.limit.rate(b.limit.n))
	burst := rate * burstTime.Seconds()
	if now > b.filled { // now may be earlier, because lanes read the clock before they get the lock.
		b.tokens, b.filled = b.tokens+rate*(now-b.filled).Seconds(), now
	}
	b.tokens, b.asked = min(b.tokens, 1+burst), now
	room := min(allowance-b.used(now), maxInFlight-b.taken)
	may = max(min(n, room, int(b.tokens), b.queue.allow(p, burst, now)), 0)
	b.queue.serve(p, may, max(waiting, n)-may)
	if may > 0 {
		b.tokens -= float64(may)
		b.taken, p.taken, b.ticket = b.taken+may, p.taken+may, 0
	}
	retry := maxRetry
	switch {
	case may < room:
	case b.later > allowance && b.laterAt > now:
		retry = b.laterAt - now
	case allowance > b.taken:
		retry = max(b.sends.downTo(allowance-1-b.taken), now) - now
	case now-b.created < maxRetry: // The first claim is about to be granted.
		retry = minRetry
	}
	// Many lanes ask often enough between them.
	return may, now + min(max(retry, minRetry, time.Duration(len(b.queue.lanes))*time.Millisecond), maxRetry)
}

// giveBack returns n of the records that a lane was allowed. The lane loses its place, so that it holds up no other.
func (b *bucket) giveBack(p *pace, n int, now time.Duration) {
	if n = min(n, p.taken); n > 0 {
		b.tokens += float64(n)
		b.taken, p.taken, p.refusedUntil = b.taken-n, p.taken-n, now+refusedFor
		b.queue.serve(p, 0, 0)
	}
}

// settle enters the records of Limiter.Take in the window. now must not be before their outcome.
func (b *bucket) settle(now time.Duration) {
	if p := &b.direct; p.taken > 0 {
		b.sends.add(p.taken, b.limit.end(now))
		b.taken, p.taken = b.taken-p.taken, 0
	}
}

// idle reports whether the bucket can be deleted without forgetting anything.
func (b *bucket) idle(now time.Duration) bool {
	return now-b.asked > idleAfter && b.used(now) == 0 && now >= b.inherited
}
