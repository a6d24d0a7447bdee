package retry

import (
	"slices"
	"time"
)

const (
	// cancelGrace is how long handlers may take to return after a shutdown has cancelled their context.
	cancelGrace = time.Second
	// lastCommit is the timeout for a partition's final commit in a rebalance or shutdown.
	lastCommit = 3 * time.Second
)

// drainRequest asks a partition to start no more handlers, wait for running ones, commit, and close the done
// channel. A partition can have two requests with separate deadlines: one from a shutdown and one from a rebalance.
type drainRequest struct {
	stop    bool      // true for a shutdown, which cancels slow handlers; false for a rebalance
	end     time.Time // when to stop waiting for running handlers; zero if unknown
	expired bool      // the wait for running handlers has timed out
	settled bool      // the handlers have returned, or are no longer awaited
	giveUp  time.Time // when to stop waiting for the commit
	done    chan struct{}
}

type drains struct {
	requests []*drainRequest
	stopping bool // a shutdown has begun, so no handler starts again
}

func (d *drains) add(o *drainRequest) {
	d.requests = append(d.requests, o)
	d.stopping = d.stopping || o.stop
}

func (d *drains) active() bool { return len(d.requests) > 0 }

// complete ends the shutdown and rebalance requests for which finished returns true, and wakes their callers. It reports whether
// it ended any.
func (d *drains) complete(finished func(*drainRequest) bool) bool {
	before := len(d.requests)
	d.requests = slices.DeleteFunc(d.requests, func(o *drainRequest) bool {
		if !finished(o) {
			return false
		}
		close(o.done)
		return true
	})
	return len(d.requests) < before
}

// dismiss makes rebalances stop waiting for the partition at once. If all is set, shutdowns stop waiting too.
func (d *drains) dismiss(all bool) {
	d.complete(func(o *drainRequest) bool { return all || !o.stop })
}

// expire ends the wait for running handlers, and starts the timeout for the partition's final commit. It does so for
// a shutdown if stop is true, and otherwise for a rebalance. It reports whether any such wait was still going on.
func (d *drains) expire(stop bool, now time.Time) (expired bool) {
	for _, o := range d.requests {
		if o.stop != stop || o.expired {
			continue
		}
		o.expired = true
		o.giveUp = now.Add(lastCommit)
		expired = true
		if o.stop {
			o.giveUp = o.giveUp.Add(cancelGrace)
		}
	}
	return expired
}

// deadline returns the earliest time at which a rebalance or shutdown stops waiting for the final commit, or zero.
func (d *drains) deadline() (until time.Time) {
	for _, o := range d.requests {
		if o.expired && (until.IsZero() || o.giveUp.Before(until)) {
			until = o.giveUp
		}
	}
	return until
}

// settled reports whether a rebalance or shutdown now waits only for the final commit.
func (d *drains) settled() bool {
	return slices.ContainsFunc(d.requests, func(o *drainRequest) bool { return o.settled })
}
