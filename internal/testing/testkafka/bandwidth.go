package testkafka

import "time"

// bandwidthCredit is how much unused time a link may make up for. Without it, every late timer would lower the rate.
const bandwidthCredit = 20 * time.Millisecond

// bandwidth paces the bytes on a slow link. The zero value has no limit.
type bandwidth struct {
	rate int       // bytes per second
	free time.Time // when the bytes reserved so far have passed
}

// reserve queues n bytes, and returns the time until they have passed.
func (b *bandwidth) reserve(now time.Time, n int) time.Duration {
	if b.rate <= 0 {
		return 0
	}
	if earliest := now.Add(-bandwidthCredit); b.free.Before(earliest) {
		b.free = earliest
	}
	b.free = b.free.Add(time.Duration(n) * time.Second / time.Duration(b.rate))
	return max(b.free.Sub(now), 0)
}
