package deadletter

import (
	"bytes"
	"cmp"
	"slices"
	"time"
	"unique"

	"delay-scheduler/delay"
)

// replayBatch holds the records of one replay transaction. They come from one dead-letter partition, and are in offset order
// until arrange is called.
type replayBatch struct {
	log     Log
	records []delay.Outgoing
	letters []batchLetter // the dead letter of each record
	// repeats maps the offset of a record's dead letter to those of the identical dead letters, which share its outcome.
	repeats map[int64][]int64
	bytes   int
	skips   []Skip
	edits   []EditedRecord // the edits that the user's precheck command made to these records
}

// batchLetter is what a batch keeps of a dead letter besides its outgoing record.
type batchLetter struct {
	offset       int64
	originOffset int64 // -1 if the original position is unknown or uncertain
	route        unique.Handle[letterRoute]
}

// letterRoute is the part of a batchLetter that many dead letters share.
type letterRoute struct {
	originTopic     string
	originPartition int32
	group           string
	dueAtOnce       bool // see delay.Replay.DueAtOnce
}

func newBatchLetter(e *delay.Envelope, route delay.Route, how delay.Replay) batchLetter {
	origin := e.Origin()
	if !knownOrigin(origin, route) {
		origin = delay.Position{Offset: -1}
	}
	shared := letterRoute{originTopic: origin.Topic, originPartition: origin.Partition, group: e.FailedGroup(), dueAtOnce: how.DueAtOnce(e)}
	return batchLetter{offset: how.From.Offset, originOffset: origin.Offset, route: unique.Make(shared)}
}

// knownOrigin reports whether a dead letter's headers give its whole original position, and do not contradict each other.
func knownOrigin(origin delay.Position, route delay.Route) bool {
	whole := origin.Topic != "" && origin.Offset >= 0
	return whole && route.Doubt == ""
}

func (b *replayBatch) add(out delay.Outgoing, letter batchLetter, size int) {
	b.records = append(b.records, out)
	b.letters = append(b.letters, letter)
	b.bytes += size
}

func (b *replayBatch) position(i int) delay.Position { return positionIn(b.log, b.letters[i].offset) }

// count returns the number of dead letters that the batch's records stand for.
func (b *replayBatch) count() int {
	n := len(b.letters)
	for _, offsets := range b.repeats {
		n += len(offsets)
	}
	return n
}

// below returns the offset after the last dead letter that the batch's records stand for.
func (b *replayBatch) below() int64 {
	var last int64
	for _, l := range b.letters {
		last = max(last, l.offset)
	}
	for _, offsets := range b.repeats {
		last = max(last, slices.Max(offsets))
	}
	return last + 1
}

// cut removes the first n records from a batch, and returns them as a batch of their own.
func (b *replayBatch) cut(n int) *replayBatch {
	head := &replayBatch{log: b.log, records: b.records[:n], letters: b.letters[:n]}
	b.records = b.records[n:]
	b.letters = b.letters[n:]
	return head
}

// renewDue sets the due time of the records that are due at once.
func (b *replayBatch) renewDue(now time.Time) {
	for i, l := range b.letters {
		if l.route.Value().dueAtOnce {
			delay.RenewDue(&b.records[i], now.UnixMilli())
		}
	}
}

// arrange merges identical records, and restores the original order within each key. The batch must not be cut afterwards,
// because a checkpoint counts every dead letter below it as sent.
func (b *replayBatch) arrange() {
	if !b.ascending() {
		b.mergeRepeats()
		b.sortKeys()
	}
}

// ascending reports whether the original offsets rise within each original partition, so that there is nothing to arrange.
func (b *replayBatch) ascending() bool {
	last := map[delay.Position]int64{}
	for _, l := range b.letters {
		if l.originOffset < 0 {
			continue
		}
		route := l.route.Value()
		partition := delay.Position{Topic: route.originTopic, Partition: route.originPartition}
		if before, ok := last[partition]; ok && l.originOffset <= before {
			return false
		}
		last[partition] = l.originOffset
	}
	return true
}

// mergeRepeats keeps only the first of the identical records that have the same original position and consumer group.
func (b *replayBatch) mergeRepeats() {
	known := b.indexes(func(i int) bool { return b.letters[i].originOffset >= 0 })
	b.repeats = map[int64][]int64{}
	merged := make([]bool, len(b.records))
	eachEqual(known, b.compareFailures, func(same []int) {
		first := b.letters[same[0]].offset
		for _, i := range same[1:] {
			b.repeats[first] = append(b.repeats[first], b.letters[i].offset)
			merged[i] = true
		}
	})
	b.remove(merged)
}

func (b *replayBatch) compareFailures(i, j int) int {
	if c := b.compareOriginOffsets(i, j); c != 0 {
		return c
	}
	if c := b.compareOriginPartitions(i, j); c != 0 {
		return c
	}
	groups := cmp.Compare(b.letters[i].route.Value().group, b.letters[j].route.Value().group)
	return cmp.Or(groups, delay.CompareReplays(&b.records[i], &b.records[j]))
}

// sortKeys sorts a key's records from one original partition by original offset, within the places that they occupy.
// It leaves out the records that are due at once: their consumer expects them in the order of their due times, in which they
// were dead-lettered.
func (b *replayBatch) sortKeys() {
	keyed := b.indexes(func(i int) bool {
		byOffset := b.letters[i].originOffset >= 0 && !b.letters[i].route.Value().dueAtOnce
		return byOffset && b.records[i].Key != nil
	})
	var sorted []int
	var records []delay.Outgoing
	var letters []batchLetter
	eachEqual(keyed, b.compareKeys, func(places []int) {
		sorted = append(sorted[:0], places...)
		slices.SortStableFunc(sorted, b.compareOriginOffsets)
		records = records[:0]
		letters = letters[:0]
		for _, i := range sorted {
			records = append(records, b.records[i])
			letters = append(letters, b.letters[i])
		}
		for n, i := range places {
			b.records[i] = records[n]
			b.letters[i] = letters[n]
		}
	})
}

func (b *replayBatch) compareKeys(i, j int) int {
	if c := bytes.Compare(b.records[i].Key, b.records[j].Key); c != 0 {
		return c
	}
	return b.compareOriginPartitions(i, j)
}

func (b *replayBatch) compareOriginOffsets(i, j int) int {
	return cmp.Compare(b.letters[i].originOffset, b.letters[j].originOffset)
}

func (b *replayBatch) compareOriginPartitions(i, j int) int {
	x := b.letters[i].route.Value()
	y := b.letters[j].route.Value()
	return cmp.Or(cmp.Compare(x.originPartition, y.originPartition), cmp.Compare(x.originTopic, y.originTopic))
}

func (b *replayBatch) indexes(wanted func(i int) bool) []int {
	found := make([]int, 0, len(b.records))
	for i := range b.records {
		if wanted(i) {
			found = append(found, i)
		}
	}
	return found
}

// eachEqual sorts indexes, and calls visit for each set of two or more that compare as equal, in ascending order. visit may
// change the elements that its indexes refer to.
func eachEqual(indexes []int, compare func(i, j int) int, visit func(same []int)) {
	slices.SortFunc(indexes, func(i, j int) int { return cmp.Or(compare(i, j), i-j) })
	for len(indexes) > 0 {
		n := 1
		for n < len(indexes) && compare(indexes[0], indexes[n]) == 0 {
			n++
		}
		if n > 1 {
			visit(indexes[:n])
		}
		indexes = indexes[n:]
	}
}

// remove deletes the records whose element of gone is set.
func (b *replayBatch) remove(gone []bool) {
	n := 0
	for i := range b.records {
		if !gone[i] {
			b.records[n] = b.records[i]
			b.letters[n] = b.letters[i]
			n++
		}
	}
	b.records = b.records[:n]
	b.letters = b.letters[:n]
}

// reject removes the records at the given indexes from the batch, and returns a Skip for each of their dead letters.
func (b *replayBatch) reject(reasons map[int]string) []Skip {
	var skips []Skip
	rejected := make([]bool, len(b.records))
	for i, l := range b.letters {
		if why, ok := reasons[i]; ok {
			skips = b.appendSkips(skips, l, why)
			delete(b.repeats, l.offset)
			rejected[i] = true
		}
	}
	b.records = slices.Clone(b.records) // The failed attempt's producer may still refer to them.
	b.remove(rejected)
	return skips
}

func (b *replayBatch) rejectAll(why string) (skips []Skip) {
	for _, l := range b.letters {
		skips = b.appendSkips(skips, l, why)
	}
	return skips
}

func (b *replayBatch) appendSkips(skips []Skip, l batchLetter, why string) []Skip {
	skips = append(skips, Skip{Position: positionIn(b.log, l.offset), Why: why})
	for _, at := range b.repeats[l.offset] {
		skips = append(skips, Skip{Position: positionIn(b.log, at), Why: why})
	}
	return skips
}
