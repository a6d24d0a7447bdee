package fetch

import (
	"cmp"
	"slices"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
)

// page is the result of one decoding step: consecutive committed records, and the offset to fetch next.
type page struct {
	records []delay.Record
	next    int64
	scanned int   // number of records seen, including those that the offset filter dropped
	epoch   int32 // leader epoch of the last batch, or -1
	// err is why the batch at offset page.next cannot be decoded. The records before that batch are valid.
	err error
	// more is true if decoding stopped at a size limit, so the response may hold further records.
	more bool
}

// pageLimit is how many decompressed bytes one decoding step may keep before it stops. 0 means no limit.
type pageLimit int

// minHeaderBytes is the least that a header counts towards a pageLimit. An empty one has 2 bytes in the log and 48 when decoded.
// This value keeps decoded headers within four times the counted size, and does not affect headers of a usual length.
const minHeaderBytes = 12

// offsetFilter reports whether any offset in [first, last] should be decoded. It is called with ascending offsets.
type offsetFilter func(first, last int64) bool

// decodePage decodes the committed records in one partition's fetch data that pass the filter; a nil filter passes all.
// The records point into the response.
// The returned next offset also skips transaction markers, aborted batches, and the gaps and empty batches that compaction leaves.
func decodePage(topic string, partition int32, from int64, p *partitionData, wanted offsetFilter, maxBytes pageLimit) page {
	return decodeInto(new(decodeBuffer), topic, partition, from, p, wanted, maxBytes)
}

func decodeInto(s *decodeBuffer, topic string, partition int32, from int64, p *partitionData, wanted offsetFilter, maxBytes pageLimit) page {
	d := decoder{page: page{records: s.records, epoch: -1}, topic: topic, partition: partition, from: from, wanted: wanted, headers: &s.headers}
	defer func() { s.records = d.records }()
	d.skipTransactions = p.skipTransactions
	d.aborted = slices.Clone(p.AbortedTransactions)
	slices.SortFunc(d.aborted, func(a, b *sarama.AbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	d.next = from
	d.maxBytes = int(maxBytes)
	d.limit = cmp.Or(p.limit, connection.DefaultMaxDecompressedBatch)
	for _, set := range p.RecordsSet {
		if set.MsgSet == nil {
			break // The old message format ends here. The next fetch reads the record batches that follow.
		}
		d.messageSet(set.MsgSet)
	}
	for rest := p.records; d.err == nil; {
		d.more = maxBytes > 0 && d.decompressed >= int(maxBytes)
		if d.more {
			break
		}
		var b *batch
		b, rest, d.err = nextBatch(rest)
		if b == nil {
			break
		}
		d.batch(b)
	}
	return d.page
}

type decoder struct {
	page
	topic        string
	partition    int32
	from         int64
	wanted       offsetFilter
	headers      *headerSlab
	decompressed int   // decompressed bytes that the records keep in memory
	maxBytes     int   // the pageLimit
	limit        int64 // most decompressed bytes that one batch may have

	aborted  []*sarama.AbortedTransaction // aborted transactions not yet reached, sorted by first offset
	aborting map[int64]struct{}           // ids of the producers whose aborted transaction spans the current offset

	skipTransactions bool // see Options.SkipTransactions
}

// batch decodes one record batch, unless the batch belongs to an aborted transaction.
// Such a transaction runs from a first offset, which the fetch response lists, to its producer's abort marker.
func (d *decoder) batch(b *batch) {
	for len(d.aborted) > 0 && d.aborted[0].FirstOffset <= b.last {
		if d.aborting == nil {
			d.aborting = make(map[int64]struct{})
		}
		d.aborting[d.aborted[0].ProducerID] = struct{}{}
		d.aborted = d.aborted[1:]
	}
	_, aborting := d.aborting[b.producer]
	next := b.last + 1
	var err error
	switch {
	case b.is(control):
		var abort bool
		abort, err = b.isAbort()
		if abort {
			delete(d.aborting, b.producer)
		}
	case b.last < d.from, aborting && b.is(transactional):
	case d.skipTransactions && b.is(transactional):
	default:
		next, err = d.appendRecords(b)
	}
	d.err = err
	if err == nil {
		d.next = max(d.next, next)
		d.epoch = b.epoch
	}
}

// appendRecords decodes a batch's wanted records, and returns the offset at which to continue. That is inside the batch if its
// headers alone fill the page. If a record is malformed, none is kept.
func (d *decoder) appendRecords(b *batch) (next int64, err error) {
	next = b.last + 1
	d.scanned += max(b.count, 0)
	if d.wanted != nil && !d.wanted(max(b.first, d.from), b.last) {
		return next, nil
	}
	plain, err := b.records(d.limit)
	if err != nil {
		return 0, err
	}
	if d.wanted == nil {
		d.records = slices.Grow(d.records, b.count)
	}
	before := len(d.records)
	at := d.from
	headerBytes := 0
	// Each step decompresses the batch again. Allowing for its size limits it to six steps.
	headerRoom := max(d.maxBytes, len(plain))
	in := cursor{raw: plain}
	for n := range b.count {
		r, ok := b.nextRecord(&in)
		// A batch may start before the fetch offset.
		if ok && (r.offset < at || d.wanted != nil && !d.wanted(r.offset, r.offset)) {
			continue
		}
		if headerBytes >= headerRoom && d.maxBytes > 0 {
			next = at
			break
		}
		d.records = append(d.records, delay.Record{})
		rec := &d.records[len(d.records)-1] // Filling the record in place saves a copy.
		rec.Topic = d.topic
		rec.Partition = d.partition
		rec.Offset = r.offset
		// Under LogAppendTime, every record takes the batch's timestamp. The record's own timestamp delta still holds the
		// producer's time, so it is used only under CreateTime.
		rec.AppendTime = b.is(appendTime)
		rec.Timestamp = b.maxTime
		if !rec.AppendTime {
			rec.Timestamp = b.firstTime + r.timeDelta
		}
		if !ok || r.offset > b.last || !r.fill(rec, d.headers) {
			d.records = slices.Delete(d.records, before, len(d.records))
			return 0, b.malformed(n)
		}
		at = r.offset + 1
		headerBytes += len(rec.Headers) * minHeaderBytes
	}
	kept := d.records[before:]
	size := len(plain)
	if b.is(codecMask) && len(kept) < b.count/2 { // A few records must not keep the whole decompressed batch in memory.
		copy(kept, copyOut(kept))
		size = payloadBytes(kept)
	}
	d.decompressed += max(size, headerBytes)
	return next, nil
}

// payloadBytes returns what copies of the records count towards a pageLimit.
func payloadBytes(records []delay.Record) (n int) {
	headers := 0
	for i := range records {
		n += len(records[i].Key) + len(records[i].Value) + delay.HeaderBytes(records[i].Headers)
		headers += len(records[i].Headers)
	}
	return max(n, headers*minHeaderBytes)
}

// messageSet decodes the format before Kafka 0.11, which has no headers or transactions.
func (d *decoder) messageSet(set *sarama.MessageSet) {
	for _, outer := range set.Messages {
		inner := outer.Messages()
		if len(inner) == 0 {
			continue
		}
		for _, m := range inner {
			offset := m.Offset
			appended := m.Msg.LogAppendTime
			stamp := m.Msg.Timestamp
			if m.Msg.Version >= 1 {
				// Offsets inside a compressed message are relative; the outer message has the last inner one's offset.
				offset += outer.Offset - inner[len(inner)-1].Offset
				if outer.Msg.LogAppendTime {
					appended = true
					stamp = outer.Msg.Timestamp
				}
			}
			d.next = max(d.next, offset+1)
			d.scanned++
			if offset < d.from || d.wanted != nil && !d.wanted(offset, offset) {
				continue
			}
			d.records = append(d.records, delay.Record{
				Topic: d.topic, Partition: d.partition, Offset: offset,
				Timestamp: epochMillis(stamp), AppendTime: appended, Key: m.Msg.Key, Value: m.Msg.Value,
			})
		}
	}
}

func epochMillis(t time.Time) int64 {
	if t.IsZero() {
		return -1
	}
	return t.UnixMilli()
}
