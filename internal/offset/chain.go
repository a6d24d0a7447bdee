package offset

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Address is the position of a record in the progress topic.
type Address struct {
	Topic     string // empty: the group's default progress topic
	Partition int32
	Offset    int64
}

// String returns the address for messages and logs.
func (a Address) String() string {
	if a.Topic == "" {
		return fmt.Sprintf("partition %d, offset %d of the progress topic", a.Partition, a.Offset)
	}
	return fmt.Sprintf("%s/%d, offset %d", a.Topic, a.Partition, a.Offset)
}

// ErrProgressGone means that a progress record is deleted or damaged, so retrying cannot help.
var ErrProgressGone = errors.New("the progress record is deleted or damaged")

// ProgressReader reads a group's progress topic. It is called concurrently.
type ProgressReader interface {
	// ReadProgress returns the value of the record at an address. The error wraps ErrProgressGone only if the
	// record certainly does not exist. An error's text tells the operator how to fix the problem.
	ReadProgress(ctx context.Context, at Address) ([]byte, error)
}

// ProgressLog reads and writes a group's progress topic.
type ProgressLog interface {
	ProgressReader

	// AppendProgress writes a record about a source partition, and waits for all in-sync replicas or the
	// end of ctx. Any partition of the progress topic may take it. A value has at most MaxProgressRecord
	// bytes. No two values share a key, so compaction removes none.
	AppendProgress(ctx context.Context, source string, partition int32, key, value []byte) (Address, error)
}

// MaxProgressRecord bounds the value of a progress record, in bytes.
const MaxProgressRecord = 256 << 10

// SplitProgressAt bounds the value of a new progress record, so that it fits into a produce request of 64 KiB, the lowest
// forward.max_request_size.
const SplitProgressAt = 62 << 10

// MinProgressLimit is the smallest size limit on commit metadata, in characters, with which a Journal can work.
const MinProgressLimit = 512

// A progress record is a record in the progress topic. It lists completed offsets of one source partition, and links to the
// previous progress record, its parent. A commit links to the last record of this chain and gives the chain's length.
// Together, the chain's lists are the completed set. A record that no commit leads to has no effect, so writing one needs no
// transaction. A record's value is
//
//	"dsp1", kind 1, the time of writing in epoch ms varint, to uvarint,
//	1 and the link to the parent or 0, 1 and the list or 0
//
// and a link:
//
//	length uvarint, topic, partition uvarint, offset uvarint, the first 8 bytes of the value's SHA-256

const (
	recordPrefix = "dsp1"
	// These limits bound the work and memory that loading a commit's progress records can take.
	maxChainRecords = 1 << 20
	maxPending      = 1 << 32
	maxTopicName    = 249
)

// recordKind tells whether a progress record lists only new completions (a delta) or is part of a full listing (a snapshot).
type recordKind uint8

const (
	deltaRecord     recordKind = iota // lists only the completed offsets that earlier progress records lack
	snapshotRecord                    // one piece of a full listing; it begins where the previous piece ended
	predictedRecord                   // has a predicted commit's metadata in place of the list, and is in no chain; see conversion
)

type checksum [8]byte

// link identifies a record in the progress topic by its address and the checksum of its value.
type link struct {
	Address

	sum checksum
}

// chain summarises the records in the progress topic that one commit depends on. Each of them links to the one before it.
type chain struct {
	records                   int
	first                     link
	began                     int64 // when the first record was written, in epoch ms
	end                       int64 // all offsets that the records list are below end
	snapshotBytes, deltaBytes int
	deltas                    int
}

type record struct {
	kind   recordKind
	time   int64
	to     int64
	parent link // the previous record of the chain; sum is zero if there is none
	list   []byte
}

func sumOf(value []byte) checksum {
	sum := sha256.Sum256(value)
	return checksum(sum[:len(checksum{})])
}

func (c *chain) add(at link, r *record) {
	if c.records == 0 {
		c.first = at
		c.began = r.time
	}
	c.records++
	c.end = max(c.end, r.to)
	if r.kind == snapshotRecord {
		c.snapshotBytes += len(r.list)
	} else {
		c.deltaBytes += len(r.list)
		c.deltas++
	}
}

// outdated reports whether the chain is so long or so old that a new snapshot should replace it.
func (c *chain) outdated(now int64, maxAge time.Duration) bool {
	if c.records == 0 {
		return false
	}
	tooLong := c.deltas >= maxDeltas || c.deltaBytes >= 2*c.snapshotBytes+minDeltaBytes
	tooOld := now-c.began >= maxAge.Milliseconds()
	return tooLong || tooOld
}

func (l link) append(dst []byte) []byte {
	dst = append(binary.AppendUvarint(dst, uint64(len(l.Topic))), l.Topic...)
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(l.Partition)), uint64(l.Offset))
	return append(dst, l.sum[:]...)
}

func (r *reader) link() (l link) {
	l.Address = Address{Topic: string(r.bytes(r.count(maxTopicName))), Partition: int32(r.count(math.MaxInt32)), Offset: r.offset()}
	copy(l.sum[:], r.bytes(len(l.sum)))
	return l
}

// appendRecords encodes ranges of completed offsets into as many records for the progress topic as needed. The caller sets each
// record's link to the previous one.
func appendRecords(dst []record, kind recordKind, spans []span, to, now int64) []record {
	const headerRoom = 512
	if list := appendList(nil, spans, 0); len(list) <= SplitProgressAt-headerRoom {
		return append(dst, record{kind: kind, time: now, to: to, list: list})
	}
	half := len(spans) / 2
	dst = appendRecords(dst, kind, spans[:half], spans[half].from, now)
	return appendRecords(dst, kind, spans[half:], to, now)
}

func (r *record) value() []byte {
	b := append([]byte(recordPrefix), byte(r.kind))
	b = binary.AppendUvarint(binary.AppendVarint(b, r.time), uint64(r.to))
	if r.parent.sum == (checksum{}) {
		b = append(b, 0)
	} else {
		b = r.parent.append(append(b, 1))
	}
	return append(append(b, byte(min(len(r.list), 1))), r.list...)
}

func parseRecord(value []byte) (_ record, ok bool) {
	r := reader{rest: value}
	if len(value) > MaxProgressRecord || !strings.HasPrefix(string(r.bytes(len(recordPrefix))), recordPrefix) {
		return record{}, false
	}
	rec := record{kind: recordKind(r.count(int(predictedRecord))), time: r.varint(), to: r.offset()}
	if r.count(1) == 1 {
		rec.parent = r.link()
	}
	listed := r.count(1) == 1
	rec.list = r.rest
	return rec, !r.bad && listed == (len(r.rest) > 0)
}

func (r *record) spans() (_ []span, ok bool) {
	if len(r.list) == 0 {
		return nil, true
	}
	in := reader{rest: r.list}
	spans := in.list(0, r.to, new([blockKinds]int))
	return spans, !in.bad && len(in.rest) == 0
}

func readRecord(ctx context.Context, from ProgressReader, l link) (record, error) {
	value, err := from.ReadProgress(ctx, l.Address)
	if err != nil {
		return record{}, err
	}
	r, ok := parseRecord(value)
	if !ok || sumOf(value) != l.sum {
		return record{}, fmt.Errorf("%w: %v has another record than was written there", ErrProgressGone, l.Address)
	}
	return r, nil
}

// NeedsLoad reports whether some of the set's completed offsets are in the progress topic, and Load has not read them yet.
// Without Load, a restored Tracker sees only the less precise fallback of the commit.
func (s *Set) NeedsLoad() bool {
	return s.exact != nil && s.exact.needsLoad()
}

func (x *exactSet) needsLoad() bool {
	return x.pending == nil && (x.chain.records > 0 || x.unconverted != nil)
}

// Load returns a copy of the set that includes the completed offsets stored in the progress topic. If the error wraps
// ErrProgressGone, those are lost; call WithoutProgress instead.
func (s *Set) Load(ctx context.Context, from ProgressReader) (*Set, error) {
	if !s.NeedsLoad() {
		return s, nil
	}
	x := *s.exact
	var (
		records []record
		links   []link
	)
	for next := x.last; len(records) < x.chain.records; {
		if next.sum == (checksum{}) {
			return nil, fmt.Errorf("%w: the commit needs %d records, and there are %d", ErrProgressGone, x.chain.records, len(records))
		}
		r, err := readRecord(ctx, from, next)
		if err != nil {
			return nil, err
		}
		records = append(records, r)
		links = append(links, next)
		next = r.parent
	}
	slices.Reverse(records)
	x.chain = chain{}
	for i := range records {
		x.chain.add(links[len(links)-1-i], &records[i])
	}
	pending, ok := pendingOf(records, x.tail, s.Offset, x.end)
	if !ok {
		return nil, fmt.Errorf("%w: the records up to %v are invalid", ErrProgressGone, x.last.Address)
	}
	x.pending = pending
	rest, err := x.unconverted.load(ctx, from)
	if err != nil {
		return nil, err
	}
	x.unconverted = rest
	loaded := *s
	loaded.exact = &x
	return &loaded, nil
}

// pendingOf returns the offsets in [from, to) that are not listed as completed. The lists are in records, which come from the
// progress topic, and in tail, which comes from the commit metadata.
func pendingOf(records []record, tail []span, from, to int64) (_ *offsetSet, ok bool) {
	b := builder{end: from}
	// Apply the full listing of completed offsets (the snapshot) before the later additions (the deltas). The reverse order needs
	// more memory, because the snapshot's offsets would first be added as pending and then removed.
	for _, kind := range [...]recordKind{snapshotRecord, deltaRecord} {
		for i := range records {
			r := &records[i]
			if r.kind != kind {
				continue
			}
			spans, ok := r.spans()
			if !ok || !b.extend(min(r.to, to), spans) {
				return nil, false
			}
		}
	}
	return &b.pending, b.extend(to, tail)
}

// builder turns lists of completed offsets into the set of pending offsets.
type builder struct {
	pending offsetSet
	end     int64 // the lists applied so far cover the offsets below end
}

// extend applies one list of completed offsets to b.pending. It removes the listed offsets, and adds the unlisted
// ones in [b.end, to). It fails if too many offsets would be pending.
func (b *builder) extend(to int64, completed []span) (ok bool) {
	before := b.end
	if added := to - before - length(clip(completed, before, to)); added+int64(b.pending.len()) > maxPending {
		return false
	}
	for _, sp := range completed {
		if sp.from < before {
			b.pending.removeSpan(sp)
		}
		b.pending.addSpan(span{b.end, min(sp.from, to)})
		b.end = max(b.end, min(sp.to, to))
	}
	b.pending.addSpan(span{b.end, to})
	b.end = max(b.end, to)
	return true
}
