package offset

import (
	"cmp"
	"encoding/base64"
	"math"
)

// TopicID is Kafka's id of a topic. A topic that is deleted and created again gets a new one.
type TopicID [16]byte

// String returns the id as Kafka's own tools print it.
func (id TopicID) String() string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Matches reports whether two ids may belong to the same topic. A broker without topic ids reports the zero
// id, which matches any id, because the topic gets one when the broker is upgraded.
func (id TopicID) Matches(other TopicID) bool {
	return id == other || id == TopicID{} || other == TopicID{}
}

// Refused is the due time to pass for a record with invalid headers. Such a record is dead-lettered at once, so it must sort
// before every waiting record. Do not pass the record's timestamp instead: if that is in the future, the tracker would treat all
// records up to that time as due.
const Refused int64 = math.MinInt64

// Key is a record's position in due order: by due time, then by offset.
type Key struct {
	Due    int64 // epoch ms
	Offset int64
}

var noKey = Key{Due: math.MinInt64, Offset: math.MinInt64}

// Compare orders by due time, then by offset.
func (k Key) Compare(o Key) int {
	if c := cmp.Compare(k.Due, o.Due); c != 0 {
		return c
	}
	return cmp.Compare(k.Offset, o.Offset)
}

func (k Key) less(o Key) bool {
	return k.Due < o.Due || k.Due == o.Due && k.Offset < o.Offset
}

func later(a, b Key) Key {
	if a.less(b) {
		return b
	}
	return a
}

func earlier(a, b Key) Key {
	if b.less(a) {
		return b
	}
	return a
}

// refusedLane is the lane of records that are dead-lettered instead of forwarded. Commits store no progress for this lane,
// because changed settings may move its records to other lanes. A commit uses this lane id only as a flag; see rereadMark.
const refusedLane uint64 = 0

// keyAndLane returns a record's Key and lane. A record that is to be dead-lettered (due is Refused) gets refusedLane.
func keyAndLane(offset, due int64, lane uint64) (Key, uint64) {
	if due == Refused {
		lane = refusedLane
	}
	return Key{Due: due, Offset: offset}, lane
}

// LaneOf returns the lane id of a target topic: the 64-bit FNV-1a hash of its name, which is the same in every process. Two
// targets with the same hash share a lane, which can lengthen commits but is still correct.
func LaneOf(target string) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(target) {
		h ^= uint64(target[i])
		h *= 1099511628211
	}
	return h
}
