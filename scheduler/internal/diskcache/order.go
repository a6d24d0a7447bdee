package diskcache

const orderSamples = 16

// dueOrder tells whether records arrive in due order. It compares each with one that is some distance back in the log. Small
// differences, as between concurrent producers, then do not count, and one distant timer affects only a few comparisons.
type dueOrder struct {
	samples   [orderSamples]int64 // a ring of due times
	taken     uint64
	untilNext int // bytes
}

// add reports whether a record is due before the one about distance bytes earlier.
func (o *dueOrder) add(due int64, size, distance int) (outOfOrder bool) {
	oldest := &o.samples[o.taken%orderSamples]
	outOfOrder = due < *oldest
	o.untilNext -= size
	if o.untilNext <= 0 {
		*oldest = due
		o.taken++
		// Vary the step, or delays that alternate could always be sampled at the shortest.
		o.untilNext = distance/orderSamples + int(o.taken%3)*size
	}
	return outOfOrder
}
