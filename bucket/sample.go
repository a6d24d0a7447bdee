package bucket

import "slices"

const (
	// sampleRun is the fewest records that Sample reads from one group of records that are stored together. Finding a
	// group costs about as much as reading this many records.
	sampleRun = 16
	// scanPerLookup is how many slice elements can be scanned in the time of one map look-up. eachSecond uses it to choose
	// between scanning and looking up.
	scanPerLookup = 8
	goldenRatio   = 0x9e3779b97f4a7c15 // its multiples are spread evenly over 64 bits
)

// Sampler tells Index.Sample which records to read, and has the callbacks that receive them.
type Sampler struct {
	// From and To select the due times From <= due < To. They are whole seconds, in epoch ms.
	From, To int64
	// Limit is roughly the most records that Sample reads. If the range has more, each record read stands for several.
	Limit int
	// Group is called for n records that are stored together, with due times from least to greatest. If it returns true, that
	// summary is enough for the caller, and Record is not called for those records. Group may be nil.
	Group func(least, greatest int64, n int) (accepted bool)
	// Record is called for each record that is read, without its payload. weight is the number of records that
	// it represents.
	Record func(e Entry, weight int)
}

// Sample reports the records in a range of due times to the callbacks of s, without changing the index. It returns true if every
// record was reported, singly or in a group, and false if only a sample was. Its cost grows with s.Limit, plus one step for
// about every thousand records without payloads that are due before s.To.
func (x *Index) Sample(s Sampler) (exact bool) {
	var seconds []sampledSecond
	var chunks []*chunk
	total := 0
	stride := x.near.eachSecond(s.From/msPerSecond, s.To/msPerSecond, s.Limit, func(at sampledSecond) {
		if s.Group == nil || !s.Group(at.start, at.start+msPerSecond-1, at.weight) {
			seconds = append(seconds, at)
			total += at.weight
		}
	})
	for _, h := range slices.Concat(x.far.heaps[:], x.paused.heaps[:]) {
		h.eachBefore(0, s.To, func(c *chunk) {
			inside := s.From <= c.min.Due && c.max.Due < s.To
			if c.max.Due >= s.From && (!inside || s.Group == nil || !s.Group(c.min.Due, c.max.Due, int(c.count))) {
				chunks = append(chunks, c)
				total += int(c.count)
			}
		})
	}
	r := sampleReader{Sampler: s, every: max((total+s.Limit-1)/s.Limit, 1)}
	for _, at := range seconds {
		r.second(at)
	}
	for _, c := range chunks {
		r.chunk(c)
	}
	return stride == 1 && r.every == 1
}

// eachSecond calls visit for each second in [from, to) in which records are due. If there may be more than limit
// such seconds, it visits only a sample of them: one in every stride.
func (t *nearTier) eachSecond(from, to int64, limit int, visit func(sampledSecond)) (stride int) {
	if t.n == 0 {
		return 1
	}
	from = max(from, t.numbers.min())
	to = min(to, t.numbers.max()+1)
	if to-from <= int64(min(limit, len(t.numbers)/scanPerLookup)) {
		for number := from; number < to; number++ {
			if s := t.seconds[number]; s != nil {
				visit(t.sampled(number, s, 1))
			}
		}
		return 1
	}
	stride = (int(min(to-from, int64(len(t.numbers)))) + limit - 1) / limit
	for i := 0; i < len(t.numbers); i += stride {
		if number := t.numbers[i]; from <= number && number < to {
			visit(t.sampled(number, t.seconds[number], stride))
		}
	}
	return stride
}

type sampledSecond struct {
	s         *second
	run       *run // the delivery order of the records in s; nil until the first of them is popped
	start     int64
	n, weight int // the number of records in s, and the number of records that s represents in the sample
}

func (t *nearTier) sampled(number int64, s *second, stride int) sampledSecond {
	at := sampledSecond{s: s, start: number * msPerSecond, n: s.len()}
	if s.low == draining {
		at.run = t.runs[number]
		at.n = at.run.left
	}
	at.weight = at.n * stride
	return at
}

// eachBefore calls visit for each chunk that has a record due earlier than due, in the subtree rooted at index i.
func (h chunkHeap) eachBefore(i int, due int64, visit func(*chunk)) {
	if i >= len(h) || h[i].min.Due >= due {
		return
	}
	visit(h[i])
	for child := 4*i + 1; child <= 4*i+4; child++ {
		h.eachBefore(child, due, visit)
	}
}

// sampleReader reads a sample of the records that it is given: about one in N, where N is the field every.
type sampleReader struct {
	Sampler

	every   int
	unread  int // records skipped since the last sample; they are added to the weight of the next one
	records []record
}

// share returns how many of the next n records to sample, and their weight: the number of records that they stand for.
func (r *sampleReader) share(n int) (read, weight int) {
	r.unread += n
	if r.unread < r.every*min(n, sampleRun) {
		return 0, 0
	}
	weight = r.unread
	r.unread = 0
	return min(n, weight/r.every), weight
}

// report passes one sampled record, number i of its group, to Sampler.Record. The parameter read is the number of samples in
// the group, and weight is the number of records that they represent. Each sample gets an equal part of weight.
func (r *sampleReader) report(e record, i, read, weight int) {
	if e.due < r.From || e.due >= r.To {
		return
	}
	part := 1
	if weight > read {
		part = (i+1)*weight/read - i*weight/read
	}
	r.Record(Entry{Due: e.due, Offset: e.offset, Lane: e.lane}, part)
}

func (r *sampleReader) chunk(c *chunk) {
	if read, weight := r.share(int(c.count)); read > 0 {
		r.records = c.firstRecords(r.records[:0], read)
		for i, e := range r.records {
			r.report(e, i, read, weight)
		}
	}
}

func (r *sampleReader) second(at sampledSecond) {
	n := at.n
	read, weight := r.share(at.weight)
	read = min(read, n)
	for i := range read {
		pos := i
		if read < n { // Vary the step. If records alternate between targets, a fixed step could hit the same target every time.
			pos = (i*n + int(uint64(i+1)*goldenRatio>>32*uint64(n)>>32)) / read
		}
		if at.run != nil {
			pos = at.run.remaining(pos)
		}
		e := at.s.at(pos)
		r.report(record{due: at.start + int64(e.ms), offset: e.offset, lane: e.lane}, i, read, weight)
	}
}
