package bucket

// run is the delivery order of the records that are due in one second. It is created when the first of them falls due.
// Records that are added later are merged in, so that records with the same due time still leave in offset order.
type run struct {
	s      *second
	order  []uint32 // the records' storage positions, sorted by due time and offset; nil stands for 0, 1, 2, ...
	cursor int      // the index in order of the next record to pop
	end    int      // len(order), or the number of records if order is nil
	late   heap[place]
	left   int
	freed  int64 // bytes of the blocks freed since takeFreed
}

// place identifies a record among those due in one second: its millisecond, its offset and its position in storage.
type place struct {
	offset int64
	pos    uint32
	ms     uint16
}

func (a place) before(b place) bool {
	if a.ms != b.ms {
		return a.ms < b.ms
	}
	if a.offset != b.offset {
		return a.offset < b.offset
	}
	return a.pos < b.pos
}

func newRun(s *second) *run {
	n := s.len()
	return &run{s: s, order: s.order(), end: n, left: n}
}

func (r *run) position(i int) int {
	if r.order == nil {
		return i
	}
	return int(r.order[i])
}

// remaining returns the storage position of the i-th record that is still in r. The records are in no particular order.
func (r *run) remaining(i int) int {
	i += r.cursor
	if i < r.end {
		return r.position(i)
	}
	return int(r.late[i-r.end].pos)
}

// join adds a record that arrived after r was sorted. A record that sorts last, as nearly all records of a burst do, is appended
// to r.order. Any other goes into the heap r.late.
func (r *run) join(pos int, ms uint16, offset int64) {
	r.left++
	p := place{offset: offset, pos: uint32(pos), ms: ms}
	if p.before(r.lastPlace()) {
		r.late.push(p)
		return
	}
	if r.order == nil && pos != r.end {
		r.writeOrder()
	}
	if r.order != nil {
		r.order = append(r.order, uint32(pos))
	}
	r.end++
}

// lastPlace returns the last record in r.order, or the zero value if all records in r.order have been popped.
func (r *run) lastPlace() place {
	pos := r.position(r.end - 1)
	if r.cursor == r.end {
		return place{}
	}
	e := r.s.at(pos)
	return place{offset: e.offset, pos: uint32(pos), ms: e.ms}
}

// writeOrder replaces a nil r.order, which means "in storage order", with an explicit list of the positions not yet popped.
func (r *run) writeOrder() {
	order := make([]uint32, 0, r.end-r.cursor+1)
	for i := r.cursor; i < r.end; i++ {
		order = append(order, uint32(i))
	}
	r.order = order
	r.end = len(order)
	r.cursor = 0
}

// pop removes up to limit records whose Key is at most last, and appends them to dst. All records of r are due in
// one second, which begins at start (epoch ms).
func (r *run) pop(start int64, last Key, limit int, dst []Entry) []Entry {
	limit = min(limit, r.left)
	before := len(dst)
	for len(dst)-before < limit {
		pos, late := r.head()
		e, message := r.s.get(pos)
		due := start + int64(e.ms)
		if last.Less(Key{Due: due, Offset: e.offset}) {
			break
		}
		dst = append(dst, Entry{Due: due, Offset: e.offset, Lane: e.lane, Message: message})
		r.freed += r.s.release(pos)
		if late {
			r.late.pop()
		} else {
			r.cursor++
		}
	}
	r.left -= len(dst) - before
	return dst
}

func (r *run) takeFreed() int64 {
	freed := r.freed
	r.freed = 0
	return freed
}

func (r *run) bytes() int64 {
	return runBytes + int64(cap(r.order))*4 + int64(cap(r.late))*placeBytes
}

// head returns the storage position of the earliest record, and whether that record is in the heap r.late. r must not be empty.
func (r *run) head() (pos int, late bool) {
	if len(r.late) == 0 {
		return r.position(r.cursor), false
	}
	if r.cursor < r.end {
		pos = r.position(r.cursor)
		e := r.s.at(pos)
		if (place{offset: e.offset, pos: uint32(pos), ms: e.ms}).before(r.late[0]) {
			return pos, false
		}
	}
	return int(r.late[0].pos), true
}
