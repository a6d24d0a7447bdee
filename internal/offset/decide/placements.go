package decide

import (
	"hash/crc32"
	"strconv"

	"delay-scheduler/delay"
)

// KnownPartitioners counts the partitioners that Placements knows: delay.Murmur2, delay.CRC32 and delay.FNV1a.
const KnownPartitioners = 3

// Placements summarises named records and cancels in constant space: when they were written, and which partitioners explain their
// partitions. It needs no partition count, so it stays valid when partitions are added. The zero value is empty.
type Placements struct {
	Any            bool
	Oldest, Newest int64 // timestamps, in epoch ms
	AppendTime     bool  // a broker has set at least one of the timestamps
	Foreign        bool  // a producer or another cluster has set at least one
	RequestedAt    int64 // the latest time in a SearchRequest; 0: none

	// divisors has, by partitioner, the greatest common divisor of hash(key) - partition over all records. The partition is
	// hash(key) modulo a count exactly if that count divides the difference.
	divisors [KnownPartitioners]uint32
}

// PlacementOf returns the summary of one record. A copy counts with its first timestamp.
func PlacementOf(rec *delay.Record) Placements {
	p := Placements{Any: true, Oldest: rec.Timestamp, AppendTime: rec.AppendTime}
	if IsSearchRequest(rec) { // Its key does not decide its partition.
		p.Newest = rec.Timestamp
		p.RequestedAt = strayAtOf(rec)
		return p
	}
	if c, err := delay.ReadCopy(rec); err == nil {
		p.Oldest = c.Timestamp
		p.AppendTime = c.AppendTime
	}
	p.Newest = p.Oldest
	p.Foreign = !p.AppendTime || !rec.AppendTime
	hashes := [KnownPartitioners]uint32{
		delay.Murmur2: uint32(delay.KeyHash(rec.Key)), delay.CRC32: crc32.ChecksumIEEE(rec.Key), delay.FNV1a: saramaHash(rec.Key),
	}
	for by, hash := range hashes {
		p.divisors[by] = 1
		if hash >= uint32(rec.Partition) {
			p.divisors[by] = hash - uint32(rec.Partition)
		}
	}
	return p
}

// saramaHash returns the absolute value of the signed FNV-1a hash.
func saramaHash(key []byte) uint32 {
	h := uint32(2166136261)
	for _, c := range key {
		h = (h ^ uint32(c)) * 16777619
	}
	signed := int64(int32(h))
	return uint32(max(signed, -signed))
}

// Add adds the records of another summary.
func (p *Placements) Add(other Placements) {
	if !other.Any {
		return
	}
	if !p.Any {
		*p = other
		return
	}
	p.Oldest = min(p.Oldest, other.Oldest)
	p.Newest = max(p.Newest, other.Newest)
	p.AppendTime = p.AppendTime || other.AppendTime
	p.Foreign = p.Foreign || other.Foreign
	p.RequestedAt = max(p.RequestedAt, other.RequestedAt)
	for by, d := range other.divisors {
		p.divisors[by] = gcd(d, p.divisors[by])
	}
}

// Fit reports whether a partitioner puts every record where it is, in a topic with count partitions.
func (p *Placements) Fit(by delay.Partitioner, count int32) bool {
	return p.divisors[by]%uint32(count) == 0
}

func gcd(a, b uint32) uint32 {
	for b != 0 {
		rest := a % b
		a = b
		b = rest
	}
	return a
}

// searchRequest is both the key and the delay-cancel value of the record that SearchRequest builds.
const searchRequest = "delay-scheduler/search-request"

// SearchRequest returns a record that makes a partition's owner search the topic for missed cancels, if it has named records from
// before strayAt, in epoch ms. It looks like a cancel of a reserved name, so that it has no effect in release 1.0.0.
func SearchRequest(strayAt int64) delay.Outgoing {
	return delay.Outgoing{
		Key: []byte(searchRequest), Value: strconv.AppendInt(nil, strayAt, 10),
		Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: []byte(searchRequest)}},
	}
}

// strayAtOf returns the time in a search request, or 0 if it is malformed.
func strayAtOf(rec *delay.Record) int64 {
	at, _ := strconv.ParseInt(string(rec.Value), 10, 64)
	return min(at, rec.Timestamp)
}

// IsSearchRequest reports whether rec was made by SearchRequest.
func IsSearchRequest(rec *delay.Record) bool {
	return string(rec.Key) == searchRequest && string(delay.Find(rec.Headers, delay.HeaderDelayCancel)) == searchRequest
}
