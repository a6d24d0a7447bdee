package pendingstore

import (
	"cmp"

	"delay-scheduler/bucket"
)

// sendOrder is the order in which a lane sorts its due records. The zero value is by due time, and then by offset. Every
// sendOrder keeps records with the same due time in offset order.
type sendOrder struct {
	// Records that are due before logOrderBefore come first, by offset alone. 0: there are none.
	logOrderBefore int64
}

func (o sendOrder) inLogOrder(due int64) bool { return o.logOrderBefore != 0 && due < o.logOrderBefore }

// rank returns the key by which a record is sorted. It is for comparisons only: its Due need not be the record's.
func (o sendOrder) rank(k bucket.Key) bucket.Key {
	if o.inLogOrder(k.Due) {
		k.Due = o.logOrderBefore - 1
	}
	return k
}

func (o sendOrder) less(a, b bucket.Key) bool { return o.rank(a).Less(o.rank(b)) }

func (o sendOrder) compare(a, b bucket.Entry) int {
	return compareKeys(o.rank(a.Key()), o.rank(b.Key()))
}

// neededAt returns the due time with which a newly read record competes for memory. In log order, it follows all others of its backlog.
func (o sendOrder) neededAt(due int64) int64 {
	if o.inLogOrder(due) {
		return o.logOrderBefore
	}
	return due
}

func compareKeys(a, b bucket.Key) int {
	if a.Due != b.Due {
		return cmp.Compare(a.Due, b.Due)
	}
	return cmp.Compare(a.Offset, b.Offset)
}
