package placement

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
)

const (
	// maxChanceOfProof is the highest accepted probability that keys prove a partitioner that has not placed them.
	maxChanceOfProof = 1e-6
	// overrulingKeys is how many keys of other producers overrule our own records. A few test records must not move our keys.
	overrulingKeys = 32
	// newestKeys is how many of our own keys count. They are few, so that they soon follow a switch.
	newestKeys = 32
	// A Sample wants no more records at enoughRecords of other producers, at twice as many in all, or at enoughBytes.
	enoughRecords = 2 * overrulingKeys
	enoughBytes   = 40 << 20
)

// hashed is a key's hash under each known partitioner, and the partition that it was written to.
type hashed struct {
	hashes    [3]uint32
	partition int32
}

func hashOf(key []byte, partition int32) hashed {
	h := fnv.New32a()
	h.Write(key)
	signed := int64(int32(h.Sum32()))
	return hashed{partition: partition, hashes: [...]uint32{
		delay.Murmur2: uint32(delay.KeyHash(key)), delay.CRC32: crc32.ChecksumIEEE(key), delay.FNV1a: uint32(max(signed, -signed)),
	}}
}

func (k hashed) placedBy(p delay.Partitioner, count int32) bool {
	return int32(k.hashes[p]%uint32(count)) == k.partition
}

type stamped struct {
	hashed
	timestamp int64
}

// Sample has the hashes of some keys of a target, and their partitions. The zero value is empty.
type Sample struct {
	Partitions int32 // the target's partition count

	others         []hashed
	own            []stamped // of the records that a scheduler or a replay wrote
	records, bytes int
}

// Add adds a record, and reports whether more would be worth their cost.
func (s *Sample) Add(rec *delay.Record) (more bool) {
	switch {
	case len(rec.Key) == 0: // librdkafka does not hash an empty key.
	case delay.Find(rec.Headers, delay.HeaderDelayID) != nil, delay.Find(rec.Headers, delay.HeaderReplayedFrom) != nil:
		s.own = append(s.own, stamped{hashOf(rec.Key, rec.Partition), rec.Timestamp})
	default:
		s.others = append(s.others, hashOf(rec.Key, rec.Partition))
	}
	s.records++
	s.bytes += len(rec.Key) + len(rec.Value) + delay.HeaderBytes(rec.Headers)
	return len(s.others) < enoughRecords && s.records < 2*enoughRecords && s.bytes < enoughBytes
}

// Evidence is what the keys of a target's other producers say.
type Evidence struct {
	Keys int
	// Explained is true if Partitioner has placed every key, perhaps before partitions were added. Proved rules out a coincidence.
	Explained, Proved bool
	Partitioner       delay.Partitioner
}

// Choice is a target's partitioner under forward.partitioner: auto.
type Choice struct {
	Partitioner delay.Partitioner
	Because     string // continues "crc32, because"
	Others      Evidence
}

// Name returns a known partitioner's name in the configuration.
func Name(p delay.Partitioner) string { return Partitioners()[p] }

// Choose returns the target's partitioner. current is the one in use, or delay.Murmur2 at first.
func (s *Sample) Choose(current delay.Partitioner) Choice {
	if s.Partitions <= 1 {
		return Choice{Partitioner: current, Because: "the topic has one partition"}
	}
	keys := s.otherKeys()
	others := explain(keys, s.Partitions)
	own := s.ownKeys()
	kept, shown := shownBy(own, s.Partitions, current)
	agrees := !shown || kept == others.Partitioner || allPlacedBy(own, others.Partitioner, s.Partitions)
	switch {
	case others.Proved && (agrees || len(keys) >= overrulingKeys):
		return Choice{others.Partitioner, fmt.Sprintf("it explains all %d sampled keys of other producers", len(keys)), others}
	case kept != delay.Murmur2 && hasMurmur2Keys(keys, kept, s.Partitions):
		return Choice{delay.Murmur2, "other producers use it, and " + Name(kept) + " is no longer proved", others}
	case shown && others.Proved:
		return Choice{kept, fmt.Sprintf("the scheduler's newest records there show it; %s explains %d keys of other producers, and takes over at %d",
			Name(others.Partitioner), len(keys), overrulingKeys), others}
	case shown:
		return Choice{kept, "the scheduler's newest records there show it, and other producers prove no other", others}
	case len(keys) == 0:
		return Choice{kept, "the sample has no keys of other producers", others}
	}
	return Choice{kept, "no partitioner is proved by " + human.Plural(len(keys), "sampled key") + " of other producers", others}
}

// otherKeys returns each key once for each partition that it is in.
func (s *Sample) otherKeys() []hashed {
	order := func(k hashed) int64 { return int64(k.hashes[delay.Murmur2])<<32 | int64(k.partition) }
	slices.SortFunc(s.others, func(a, b hashed) int { return cmp.Compare(order(a), order(b)) })
	s.others = slices.Compact(s.others)
	return s.others
}

// ownKeys returns our newest keys, newest first, each where it was last written.
func (s *Sample) ownKeys() (keys []hashed) {
	slices.SortStableFunc(s.own, func(a, b stamped) int { return cmp.Compare(b.timestamp, a.timestamp) })
	for _, k := range s.own {
		if len(keys) < newestKeys && !slices.ContainsFunc(keys, func(newer hashed) bool { return newer.hashes == k.hashes }) {
			keys = append(keys, k.hashed)
		}
	}
	return keys
}

func allPlacedBy(keys []hashed, p delay.Partitioner, count int32) bool {
	return !slices.ContainsFunc(keys, func(k hashed) bool { return !k.placedBy(p, count) })
}

// shownBy returns the partitioner that has placed all of our own keys, or that the newest of them prove. Otherwise it returns current.
func shownBy(own []hashed, count int32, current delay.Partitioner) (_ delay.Partitioner, shown bool) {
	for _, p := range []delay.Partitioner{current, delay.Murmur2, delay.CRC32, delay.FNV1a} {
		if len(own) > 0 && allPlacedBy(own, p, count) {
			return p, true
		}
	}
	for n := len(own); n > 0; n-- {
		if e := explain(own[:n], count); e.Proved {
			return e.Partitioner, true
		}
	}
	return current, false
}

// explain looks for a partitioner that has placed all keys, of which some may be from before the topic grew to count partitions.
func explain(keys []hashed, count int32) Evidence {
	e := Evidence{Keys: len(keys)}
	known := len(Partitioners())
	for before := count; before > 0; before-- {
		// The present count may use half of the accepted chance, and the earlier ones share the rest.
		guesses := 2 * float64(known)
		if before < count {
			guesses *= float64(count)
		}
		for p := range delay.Partitioner(known) {
			chance, fits := chanceOfFit(keys, p, before, count)
			if fits && chance*guesses < maxChanceOfProof {
				return Evidence{Keys: len(keys), Explained: true, Proved: true, Partitioner: p}
			}
			if fits && !e.Explained {
				e.Explained = true
				e.Partitioner = p
			}
		}
	}
	return e
}

// chanceOfFit reports whether p has placed each key with one of two partition counts, and how likely that is as a coincidence.
func chanceOfFit(keys []hashed, p delay.Partitioner, before, count int32) (chance float64, fits bool) {
	chance = 1
	for _, k := range keys {
		if !k.placedBy(p, count) && !k.placedBy(p, before) {
			return 0, false
		}
		ofKey := 1 / float64(count)
		if before < count && k.partition < before {
			ofKey = min(ofKey+1/float64(before), 1)
		}
		chance *= ofKey
	}
	return chance, true
}

// hasMurmur2Keys reports whether murmur2 has placed some of the keys that the chosen partitioner has not. One in count of any keys
// looks so by coincidence, and one stray record must not move our keys.
func hasMurmur2Keys(keys []hashed, chosen delay.Partitioner, count int32) bool {
	var unexplained, murmur2 float64
	for _, k := range keys {
		if k.placedBy(chosen, count) {
			continue
		}
		unexplained++
		if k.placedBy(delay.Murmur2, count) {
			murmur2++
		}
	}
	logChance := 0.0 // of an upper bound: the ways to pick that many keys, times the chance that they all fit
	for i := range int(murmur2) {
		logChance += math.Log((unexplained - float64(i)) / float64(i+1) / float64(count))
	}
	return murmur2 > 1 && logChance < math.Log(maxChance)
}
