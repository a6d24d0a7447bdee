package wait

import (
	"slices"
	"sync"
	"time"
)

// alarmMargin is added to each kernel alarm, so that it fires just after its Go timer is due. An alarm that fired
// before the timer would have no effect. Timers that are due within alarmMargin of each other share one alarm.
const alarmMargin = 20 * time.Microsecond

// Alarm makes Go timers punctual. An idle Go process on Linux waits for its next timer in
// epoll_wait, which counts whole milliseconds, so the timer is up to 1 ms late. An Alarm ends
// that wait with a kernel timer. It never makes a timer fire early, and it has no goroutine.
//
// The zero value is ready for concurrent use. Without a kernel timer it does nothing.
type Alarm struct {
	mu     sync.Mutex  // guards the fields below
	times  []time.Time // ascending; the kernel timer is set to the first
	kernel kernelTimer
}

// Add sets an alarm for a Go timer that is about to be reset to d. The timer's goroutine must call
// Advance when it wakes.
func (a *Alarm) Add(d time.Duration) {
	if d <= 0 {
		return
	}
	now := time.Now()
	at := now.Add(d + 2*alarmMargin)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advance(now)
	i, _ := slices.BinarySearchFunc(a.times, at.Add(-alarmMargin), time.Time.Compare)
	if i < len(a.times) && a.times[i].Sub(at) <= alarmMargin {
		return
	}
	a.times = slices.Insert(a.times, i, at)
	if i == 0 {
		a.kernel.set(at.Sub(now))
	}
}

// Advance drops the alarms that have passed and sets the kernel timer for the next one.
func (a *Alarm) Advance() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advance(time.Now())
}

func (a *Alarm) advance(now time.Time) {
	passed, _ := slices.BinarySearchFunc(a.times, now.Add(1), time.Time.Compare)
	if passed == 0 {
		return
	}
	a.times = a.times[passed:]
	if len(a.times) > 0 {
		a.kernel.set(a.times[0].Sub(now))
	}
}

// Close releases the kernel timer. Timers still fire afterwards.
func (a *Alarm) Close() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.kernel.close()
}
