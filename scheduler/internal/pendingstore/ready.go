package pendingstore

import (
	"slices"

	"delay-scheduler/bucket"
)

// readyQueue holds due records with payloads, in sending order: first the slice front, then rest[head:]. Records that arrive out of
// order are inserted only into front, so that an insertion does not copy a long backlog.
type readyQueue struct {
	front, rest []bucket.Entry
	head        int
	scale       Scale
}

// An emptied readyQueue keeps its array for reuse, up to a capacity of maxBusyEntries while the lane still has due records, and of
// maxSpareEntries otherwise. Both limits are lower if the partition's memory share is small.
const maxSpareEntries, maxBusyEntries = 4096, 4 * largeBacklog

const entryBytes = 48 // the size of a bucket.Entry

func (q *readyQueue) len() int { return len(q.front) + len(q.rest) - q.head }

func (q *readyQueue) push(e bucket.Entry) { q.rest = append(q.rest, e) }

func (q *readyQueue) insert(entries []bucket.Entry, order sendOrder) {
	last := slices.MaxFunc(entries, order.compare)
	n := len(q.rest)
	for n > q.head && order.compare(q.rest[n-1], last) > 0 {
		n--
	}
	q.front = slices.Concat(q.front, entries, q.rest[q.head:n])
	clear(q.rest[q.head:n])
	q.head = n
	if n == len(q.rest) {
		q.rest = q.rest[:0]
		q.head = 0
	}
	slices.SortFunc(q.front, order.compare)
}

// merge adds entries in due order to a queue in that order. Unlike insert, it visits only the records that are due after them.
func (q *readyQueue) merge(entries []bucket.Entry) {
	n := 0
	if len(q.front) > 0 {
		n = countBefore(entries, q.front[len(q.front)-1].Key())
	}
	q.front = mergeInto(q.front, 0, entries[:n])
	q.rest = mergeInto(q.rest, q.head, entries[n:])
}

// countBefore returns how many records of a queue in due order precede k.
func (q *readyQueue) countBefore(k bucket.Key) int {
	return countBefore(q.front, k) + countBefore(q.rest[q.head:], k)
}

func (q *readyQueue) peek(n int) []bucket.Entry {
	if len(q.front) > 0 {
		return q.front[:min(n, len(q.front))]
	}
	return q.rest[q.head:min(q.head+n, len(q.rest))]
}

// drop removes the first n records. It may move the others, so the result of peek stays valid only if n is 0.
func (q *readyQueue) drop(n int) {
	if n == 0 {
		return
	}
	if len(q.front) > 0 {
		q.front = dropFirst(q.front, n)
		return
	}
	clear(q.rest[q.head : q.head+n])
	q.head += n
	switch left := len(q.rest) - q.head; {
	case left > 0 && (q.head <= q.scale.Of(maxSpareEntries) || q.head <= left):
	case cap(q.rest) > q.scale.Of(maxBusyEntries):
		q.rest = append([]bucket.Entry(nil), q.rest[q.head:]...)
		q.head = 0
	default:
		copy(q.rest, q.rest[q.head:])
		clear(q.rest[q.head:])
		q.rest = q.rest[:left]
		q.head = 0
	}
}

// trim moves the records to a smaller array if the current one is mostly unused and its capacity is above spare.
func (q *readyQueue) trim(spare int) {
	if left := q.rest[q.head:]; cap(q.rest) > max(spare, 4*len(left)) {
		q.rest = append([]bucket.Entry(nil), left...)
		q.head = 0
	}
}

func (q *readyQueue) deleteFunc(del func(bucket.Entry) bool) {
	q.front = slices.DeleteFunc(q.front, del)
	q.rest = q.rest[:q.head+len(slices.DeleteFunc(q.rest[q.head:], del))]
	if q.head == len(q.rest) {
		q.rest = nil
		q.head = 0
	}
}

// truncate keeps the longest prefix of the queue that has at most the given records and bytes. It calls stays for each
// record that it keeps, and removed for each other one.
func (q *readyQueue) truncate(records int, bytes int64, stays func(offset int64), removed func(*bucket.Entry)) {
	cut := func(entries []bucket.Entry) (kept int) {
		for i := range entries {
			records--
			bytes -= bucket.Cost(len(entries[i].Message))
			if records >= 0 && bytes >= 0 {
				kept++
				stays(entries[i].Offset)
			} else {
				removed(&entries[i])
			}
		}
		clear(entries[kept:])
		return kept
	}
	q.front = q.front[:cut(q.front)]
	q.rest = q.rest[:q.head+cut(q.rest[q.head:])]
}

// dropFirst removes the first n elements, and zeroes them so that their payloads can be garbage-collected.
func dropFirst[T any](s []T, n int) []T {
	clear(s[:n])
	if n == len(s) {
		return nil
	}
	return s[n:]
}
