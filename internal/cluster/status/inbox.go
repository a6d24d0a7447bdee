package status

import (
	"cmp"
	"maps"
	"time"

	"delay-scheduler/delay"
)

const (
	// recentFor is how long an ignored record or a silent DLQ service is shown, and how far back a reader loads reports.
	recentFor = time.Minute

	// These limits bound an inbox, whatever is written to the topic.
	maxProcesses   = 1024
	maxInboxBytes  = 16 << 20
	maxRejections  = 512
	partitionBytes = 200 // about the memory of a parsed Partition
)

// inbox keeps the latest report of each process, from records that arrive in any order. It is not safe for concurrent use.
type inbox struct {
	group   string
	clock   brokerClock
	history *history
	// end is the log end offset when reading began. The records from there on are read as soon as they are written.
	end int64

	latest   map[string]*received // by reporter
	bytes    int
	rejected map[rejection]rejections
}

// received is a process's latest report.
type received struct {
	*Report
	at            time.Time // the broker's timestamp
	untimed       bool      // at is only the producer's timestamp, which does not prove that the report is current
	offset, first int64     // of this report, and of the process's earliest
	bytes         int
	verified      bool // the coordinator has listed its member id
}

// reporter identifies the writer of a report. It includes the member id, because that is what the coordinator confirms.
func reporter(process, member string) string { return process + " " + member }

func (r *Report) reporter() string { return reporter(r.Process, r.Member) }

type rejection struct{ member, reason string }

type rejections struct {
	count int
	last  time.Time
}

func newInbox(group string, end int64) *inbox {
	return &inbox{group: group, end: end, history: newHistory(), latest: map[string]*received{}, rejected: map[rejection]rejections{}}
}

// add takes one record of the status topic.
func (in *inbox) add(rec *delay.Record) {
	live, at := rec.Offset >= in.end, time.UnixMilli(rec.Timestamp).UTC()
	if !rec.AppendTime {
		// The timestamp is the producer's, as on the embedded broker. A record is then as old as its arrival says.
		now := cmp.Or(in.clock.now(), time.Now().UTC())
		if in.clock.observe(now, false); live || at.After(now) {
			at = now
		}
	}
	if back := in.clock.observe(at, live); back > 0 {
		for _, r := range in.latest {
			r.at = r.at.Add(-back)
		}
	}
	h, total, line, err := parseHead(rec.Value, in.group)
	old := in.latest[reporter(h.Process, h.Member)]
	recent := in.clock.now().Sub(at) < recentFor
	switch {
	case err != nil:
	case old != nil && old.offset > rec.Offset:
		old.first = min(old.first, rec.Offset)
	case recent:
		var r *Report
		if r, err = parseBody(&h, total, line); err == nil {
			in.keep(&received{Report: r, at: at, untimed: !live && !rec.AppendTime, offset: rec.Offset, first: rec.Offset, bytes: len(rec.Value) + len(r.Partitions)*partitionBytes})
		}
	}
	switch {
	case err == nil && !h.DLQOnly && !h.Stopped:
		in.history.add(reporter(h.Process, h.Member), at, sample{total: total, pending: h.Pending, generation: h.Generation})
	case err != nil && recent:
		in.reject(rejection{h.Member, err.Error()}, at)
	}
}

func (in *inbox) keep(r *received) {
	if old := in.latest[r.reporter()]; old != nil {
		r.first, r.verified = old.first, old.verified
		in.remove(old)
	}
	in.latest[r.reporter()], in.bytes = r, in.bytes+r.bytes
	for len(in.latest) > maxProcesses || in.bytes > maxInboxBytes {
		// Evict the oldest report, but that of a member only if there is no other.
		var worst *received
		for _, r := range in.latest {
			if worst == nil || worst.verified && !r.verified || worst.verified == r.verified && r.offset < worst.offset {
				worst = r
			}
		}
		in.remove(worst)
	}
}

func (in *inbox) remove(r *received) {
	delete(in.latest, r.reporter())
	in.bytes -= r.bytes
}

func (in *inbox) reject(why rejection, at time.Time) {
	if _, known := in.rejected[why]; !known && len(in.rejected) >= maxRejections {
		why.member = "" // There are only a few reasons.
	}
	all := in.rejected[why]
	if all.count++; at.After(all.last) {
		all.last = at
	}
	in.rejected[why] = all
}

// expire forgets what is no longer recent. It keeps a member's last report, which says who is silent since when.
func (in *inbox) expire(members map[string]*Member) {
	now := in.clock.now()
	for _, r := range in.latest {
		if members[r.Member] == nil && now.Sub(r.at) >= recentFor {
			in.remove(r)
		}
	}
	maps.DeleteFunc(in.rejected, func(_ rejection, r rejections) bool { return now.Sub(r.last) >= recentFor })
}

// brokerClock estimates the broker's time from the records' timestamps, and between them with the monotonic clock.
// So it needs no wall clock, and reports grow old even while nothing can be read.
type brokerClock struct {
	at   time.Time // the broker's time at the moment read
	read time.Time
	last time.Time // the timestamp of the latest live record
	// live is true once a record was read as it was written. Until then, the real time may be much later.
	live bool
}

func (c *brokerClock) now() time.Time {
	if c.read.IsZero() {
		return time.Time{}
	}
	return c.at.Add(time.Since(c.read))
}

// observe takes a record's timestamp. If the broker's clock has stepped back, as a new leader's may, it returns by how much.
func (c *brokerClock) observe(at time.Time, live bool) (back time.Duration) {
	now := c.now()
	switch {
	case at.After(now):
		now = at
	case !live:
		return 0
	case !c.live:
		now = at
	case c.last.Sub(at) > time.Second:
		back, now = now.Sub(at), at
	default:
		// The record was delayed, or the monotonic clock runs fast. Give way slowly, so that only the second has an effect.
		now = now.Add(-min(now.Sub(at), time.Since(c.read)/100))
	}
	c.at, c.read = now, time.Now()
	if live {
		c.last, c.live = at, true
	}
	return back
}
