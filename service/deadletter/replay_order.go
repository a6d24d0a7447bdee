package deadletter

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"unique"

	"delay-scheduler/delay"
)

// This file decides which dead letters of a batch are merged, and in which order the rest are sent. The sender applies
// it to records, and a plan to incidents.

// identity says which record a dead letter is of, and where a replay sends it.
type identity struct {
	offset int64  // the record's; -1 if its position is unknown or uncertain
	key    uint64 // hash of the key
	shared unique.Handle[sharedIdentity]
}

// sharedIdentity is the part of an identity that many dead letters have in common.
type sharedIdentity struct {
	topic     string
	partition int32
	to, group string
	timer     bool // the scheduler dead-lettered it from a delay source
	sorted    bool // it goes in the order of its key's offsets
}

var keySeed = maphash.MakeSeed()

// identify returns the identity of a dead letter that is replayed to the topic "to". It reads only the incident's key, reason,
// origin, previous position, route and group.
func (o *ReplayerOptions) identify(i *Incident, to string) identity {
	at := i.Born
	timer := false
	switch {
	case i.Reason == delay.ReasonMaxRetryExceeded: // No delay source gives this reason, so the origin counts.
	case isWhole(i.Previous) && !o.isRetrySource(i.Previous.Topic):
		// Timers can inherit one origin from the record that caused them, so only their own positions tell them apart.
		at = i.Previous
		timer = i.Reason.IsRefusal()
	case i.Reason.IsRefusal() && !isWhole(i.Previous):
		_, role := locate(o.Layouts, at.Topic)
		byScheduler := role == delay.RoleDelay || i.Previous.IsZero() // A consumer names the topic that it read.
		timer = byScheduler && !o.isRetrySource(at.Topic)
	}
	if !isWhole(at) || i.Doubt != "" {
		at.Offset = -1
	}
	shared := sharedIdentity{topic: at.Topic, partition: at.Partition, to: to, group: i.TargetGroup, timer: timer}
	// Timers were dead-lettered in the order of their due times or, if refused on reading, of their offsets.
	shared.sorted = at.Offset >= 0 && i.Key != nil && !timer
	return identity{offset: at.Offset, key: maphash.Bytes(keySeed, i.Key), shared: unique.Make(shared)}
}

// timerID returns the delivery id of a record that a consumer may have got from a delay source, or else "". Repeated retries of
// one record have different ids. Without proof of a retry the id counts, because merging two timers would lose one.
func (o *ReplayerOptions) timerID(rec *delay.Record, failure *Incident) string {
	source, _, found := bytes.Cut(delay.Find(rec.Headers, delay.HeaderDelayID), []byte("/"))
	if !found {
		return ""
	}
	retry, known := o.sourceKind(string(source))
	if !known {
		retry = wasRetried(failure)
	}
	if retry {
		return ""
	}
	return delay.DeliveryID(rec)
}

// wasRetried reports whether a record used up its retries outside its original topic. A consumer that retries in place
// gives a delivered timer the same reason.
func wasRetried(i *Incident) bool {
	return i.Reason == delay.ReasonMaxRetryExceeded && i.Previous.Topic != i.Born.Topic
}

func isWhole(p delay.Position) bool { return p.Topic != "" && p.Offset >= 0 }

func (o *ReplayerOptions) isRetrySource(topic string) bool {
	retry, _ := o.sourceKind(topic)
	return retry
}

// sourceKind reports whether a topic is a retry source, and whether its name or the configuration says what it is.
func (o *ReplayerOptions) sourceKind(topic string) (retry, known bool) {
	if _, role := locate(o.Layouts, topic); role != delay.RoleBusiness {
		return role != delay.RoleDelay, true
	}
	if o.SourceRules == nil {
		return false, false
	}
	rules := o.SourceRules(topic)
	return rules != nil && rules.Retry, rules != nil
}

func (a identity) known() bool  { return a.offset >= 0 }
func (a identity) sorted() bool { return a.shared.Value().sorted }

func (a identity) comparePartition(b identity) int {
	x := a.shared.Value()
	y := b.shared.Value()
	return cmp.Or(cmp.Compare(x.partition, y.partition), cmp.Compare(x.topic, y.topic))
}

func (a identity) comparePosition(b identity) int {
	if c := cmp.Compare(a.offset, b.offset); c != 0 {
		return c
	}
	return a.comparePartition(b)
}

// compareKey returns 0 for records whose order matters to a consumer.
func (a identity) compareKey(b identity) int {
	if c := cmp.Compare(a.key, b.key); c != 0 {
		return c
	}
	return cmp.Or(a.comparePartition(b), cmp.Compare(a.shared.Value().to, b.shared.Value().to))
}

// compareFailure returns 0 for dead letters that are merged if their content is equal.
func (a identity) compareFailure(b identity) int {
	if c := cmp.Compare(a.offset, b.offset); c != 0 {
		return c
	}
	return cmp.Or(a.compareKey(b), cmp.Compare(a.shared.Value().group, b.shared.Value().group))
}

// arrangement says how a batch sends its dead letters, by their indexes.
type arrangement struct {
	order     []int         // those that are sent; nil: all, as they are
	repeats   map[int][]int // those that are merged into each
	reordered []int         // the first of each key whose order changes
}

// arrange merges the identical ones of n dead letters, and sorts each key's by offset within the places that they occupy.
func arrange(n int, id func(i int) identity, compareContent func(i, j int) int) arrangement {
	if ascending(n, id) {
		return arrangement{}
	}
	a := arrangement{repeats: map[int][]int{}}
	merged := make([]bool, n)
	compareLetters := func(i, j int) int {
		if c := id(i).compareFailure(id(j)); c != 0 {
			return c
		}
		return compareContent(i, j)
	}
	eachEqual(indexes(n, func(i int) bool { return id(i).known() }), compareLetters, func(same []int) {
		a.repeats[same[0]] = same[1:]
		for _, i := range same[1:] {
			merged[i] = true
		}
	})

	a.order = indexes(n, func(int) bool { return true })
	var sorted []int
	keyed := indexes(n, func(i int) bool { return id(i).sorted() && !merged[i] })
	eachEqual(keyed, func(i, j int) int { return id(i).compareKey(id(j)) }, func(places []int) {
		sorted = append(sorted[:0], places...)
		slices.SortStableFunc(sorted, func(i, j int) int { return cmp.Compare(id(i).offset, id(j).offset) })
		for k, place := range places {
			a.order[place] = sorted[k]
		}
		if !slices.Equal(sorted, places) {
			a.reordered = append(a.reordered, places[0])
		}
	})
	a.order = slices.DeleteFunc(a.order, func(i int) bool { return merged[i] })
	return a
}

// ascending reports whether the offsets rise within each partition, so that there is nothing to arrange.
func ascending(n int, id func(i int) identity) bool {
	last := map[delay.Position]int64{}
	for i := range n {
		l := id(i)
		if !l.known() {
			continue
		}
		shared := l.shared.Value()
		partition := delay.Position{Topic: shared.topic, Partition: shared.partition}
		if before, ok := last[partition]; ok && l.offset <= before {
			return false
		}
		last[partition] = l.offset
	}
	return true
}

// indexes returns the wanted numbers below n.
func indexes(n int, wanted func(i int) bool) []int {
	found := make([]int, 0, n)
	for i := range n {
		if wanted(i) {
			found = append(found, i)
		}
	}
	return found
}

// eachEqual sorts indexes, and calls visit for each set of two or more that compare as equal, in ascending order.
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
