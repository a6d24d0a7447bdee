package status

import (
	"cmp"
	"maps"
	"time"

	"delay-scheduler/delay"
)

const (
	// recentFor is how far back a reader loads status reports. It is also how long the view keeps listing an invalid status
	// record, or a DLQ service that has been replaced.
	recentFor = time.Minute

	// These limits bound the memory for received reports, whatever is written to the status topic.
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
	// end is the status topic's log end offset when reading began. Records at or above it are "live": they are read as soon as
	// they are written.
	end int64
	// lastDLQ is the offset of the latest report of a process that runs the DLQ service, or -1.
	lastDLQ int64

	latest   map[string]*received // each process's latest report, by process id and member id (see reporter)
	bytes    int
	rejected map[rejection]rejections
}

// received is a process's latest report.
type received struct {
	*Report
	at            time.Time // the broker's timestamp
	untimed       bool      // the report's timestamp is the producer's, not the broker's, so its age is unknown
	offset, first int64     // the offsets of this report and of the same process's earliest report
	bytes         int
	verified      bool // the writer's member id has been seen in a DescribeGroups response
}

// reporter returns the key that identifies the writer of a report. The key includes the member id, because only that id can be
// checked against the consumer group's members.
func reporter(process, member string) string { return process + " " + member }

func (r *Report) reporter() string { return reporter(r.Process, r.Member) }

type rejection struct{ member, reason string }

type rejections struct {
	count int
	last  time.Time
}

func newInbox(group string, end int64) *inbox {
	return &inbox{group: group, end: end, lastDLQ: -1, history: newHistory(), latest: map[string]*received{}, rejected: map[rejection]rejections{}}
}

// add parses one record of the status topic. It updates the writer's latest report and the history, or notes why the record is
// ignored.
func (in *inbox) add(rec *delay.Record) {
	live := rec.Offset >= in.end
	at := time.UnixMilli(rec.Timestamp).UTC()
	if !rec.AppendTime {
		// The timestamp was set by the producer, and cannot be trusted. Use the arrival time instead
		// if the record has just been written, or if its timestamp is in the future.
		now := cmp.Or(in.clock.now(), time.Now().UTC())
		in.clock.observe(now, false)
		if live || at.After(now) {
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
	case recent, h.DLQOnly && rec.Offset > in.lastDLQ:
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
	if r.DLQOnly || r.DeadLetters != nil {
		in.lastDLQ = max(in.lastDLQ, r.offset)
	}
	if old := in.latest[r.reporter()]; old != nil {
		r.first = old.first
		r.verified = old.verified
		in.remove(old)
	}
	in.latest[r.reporter()] = r
	in.bytes += r.bytes
	for len(in.latest) > maxProcesses || in.bytes > maxInboxBytes {
		// Evict the oldest report whose writer is not known to be a group member. If there is none, evict the oldest of all.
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
		why.member = "" // Count by reason alone. That bounds the map, because there are only a few reasons.
	}
	all := in.rejected[why]
	all.count++
	if at.After(all.last) {
		all.last = at
	}
	in.rejected[why] = all
}

// expire drops the reports, and the counts of ignored records, that are older than recentFor. It keeps the last report of each
// current group member, so that the view can show when that member stopped reporting. The last report of a DLQ service that
// nothing has replaced stays for as long as a new reader would find it.
func (in *inbox) expire(members map[string]*Member) {
	now := in.clock.now()
	for _, r := range in.latest {
		keptFor := recentFor
		if r.DLQOnly && r.offset == in.lastDLQ {
			keptFor = historyFor
		}
		if members[r.Member] == nil && now.Sub(r.at) >= keptFor {
			in.remove(r)
		}
	}
	maps.DeleteFunc(in.rejected, func(_ rejection, r rejections) bool { return now.Sub(r.last) >= recentFor })
}

// brokerClock estimates the broker's current time: a record's timestamp, plus the monotonic time since that record was read. The
// age of a report thus does not depend on this machine's wall clock, and keeps growing while Kafka cannot be read.
type brokerClock struct {
	at   time.Time // the estimated broker time when the local clock showed c.read
	read time.Time
	last time.Time // the timestamp of the latest record that was read as soon as it was written
	// live is true once a record has been read as soon as it was written. Until then the estimate rests on old records, and the
	// broker's real time may be much later.
	live bool
}

func (c *brokerClock) now() time.Time {
	if c.read.IsZero() {
		return time.Time{}
	}
	return c.at.Add(time.Since(c.read))
}

// observe updates the estimate from a record's timestamp. If the broker's clock has jumped back, as it may after a leader change,
// observe returns the size of the jump.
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
		back = now.Sub(at)
		now = at
	default:
		// The timestamp is behind the estimate: either the record was delayed, or the local clock runs fast. Move the estimate
		// back by at most 1% of the elapsed time. That corrects a fast clock, while one delayed record changes little.
		now = now.Add(-min(now.Sub(at), time.Since(c.read)/100))
	}
	c.at = now
	c.read = time.Now()
	if live {
		c.last = at
		c.live = true
	}
	return back
}
