package bucket

import "delay-scheduler/delay"

// Wanted is a record whose payload must be refetched from Kafka. Promote returns it, and Fill takes it with the payload.
type Wanted struct {
	Due    int64 // epoch ms
	Offset int64
	Lane   uint32

	pos uint32 // the record's position among those due in the same second
}

// Promote prepares up to n of the earliest records without payloads for refetching, by moving them from the far to the near
// tier. It takes none that is due after until, in epoch ms. It appends them to dst in offset order; pass each one's payload to
// Fill. PayloadHorizon rises to the first record that remains in the far tier.
func (x *Index) Promote(n int, until int64, dst []Wanted) []Wanted {
	if n <= 0 || x.far.n == 0 || x.far.min.Due > until {
		return dst
	}
	s := takeScratch()
	s.records = x.far.take(n, until, s.records)
	x.far.presplit(presplitChunks + len(s.records)/presplitEvery)
	sortOffsets(s.records)
	for _, r := range s.records {
		pos := x.near.add(r.entry())
		dst = append(dst, Wanted{Due: r.due, Offset: r.offset, Lane: r.lane, pos: uint32(pos)})
	}
	s.release()
	return dst
}

// maxMoved bounds the search for a record that has moved since Promote, which in a burst would cost more than another refetch.
const maxMoved = 1024

// Fill gives a refetched payload to a record that Promote returned. It returns false and does not keep m if the
// record already has a payload, or has been removed or moved far in the index since.
func (x *Index) Fill(w Wanted, m delay.Message) bool {
	if !x.Near(Key{Due: w.Due, Offset: w.Offset}) { // It was most likely evicted.
		return x.near.fill(w, m, 0)
	}
	return x.near.fill(w, m, maxMoved)
}
