// Package placement works out from record keys and their partitions why one key reaches two partitions of a topic: partitions were
// added, or producers use different partitioners. It knows the default partitioners of the common clients, and has no state.
package placement

import (
	"fmt"
	"math"
	"slices"

	"delay-scheduler/delay"
)

// Partitioners lists the known partitioners, by their names in the configuration.
func Partitioners() []string { return []string{"murmur2", "crc32", "fnv1a"} }

// rule is a partitioner and the partition count that it was used with.
type rule struct {
	partitioner string
	count       int32
}

func (r rule) partition(key []byte) int32 {
	return delay.PartitionerNamed(r.partitioner).Place("", nil).Partition(key, r.count)
}

// Split explains how one key can reach two partitions: through two partitioners, or through one partitioner before and after
// partitions were added. The field "second" always uses the topic's current partition count.
type Split struct{ first, second rule }

// Grown reports whether the split is caused by added partitions, as opposed to two different partitioners.
func (s Split) Grown() bool { return s.first.count != s.second.count }

func (s Split) String() string {
	if s.Grown() {
		// Do not name the earlier count, because the keys often fit several: a key in partition 0 of 4 is also in partition 0 of
		// 2.
		return fmt.Sprintf("the topic grew to %d partitions", s.second.count)
	}
	return fmt.Sprintf("producers use different partitioners (%s and %s)", s.first.partitioner, s.second.partitioner)
}

// splits lists every way in which one key could reach two partitions of a topic that now has count partitions.
func splits(count int32) (all []Split) {
	known := Partitioners()
	for i, name := range known {
		for _, other := range known[i+1:] {
			all = append(all, Split{rule{name, count}, rule{other, count}})
		}
		for before := int32(1); before < count; before++ {
			all = append(all, Split{rule{name, before}, rule{name, count}})
		}
	}
	return all
}

// Pair is a key that was written to two partitions.
type Pair struct {
	Key  []byte
	A, B int32
}

// Cause explains why the keys in pairs each reached two partitions; count is the topic's partition count. If the pairs do not
// single out one cause, the text names both: added partitions, or different partitioners.
func Cause(pairs []Pair, count int32) string {
	fitting := slices.DeleteFunc(splits(count), func(s Split) bool {
		return slices.ContainsFunc(pairs, func(p Pair) bool {
			a := s.first.partition(p.Key)
			b := s.second.partition(p.Key)
			return (a != p.A || b != p.B) && (a != p.B || b != p.A)
		})
	})
	fitting = slices.CompactFunc(fitting, func(a, b Split) bool { return a.String() == b.String() })
	// Name one cause only if there are enough pairs to rule out a coincidence. A single key often fits a cause by chance.
	if len(fitting) == 1 && math.Pow(2/math.Pow(float64(count), 2), float64(len(pairs)))*float64(len(splits(count))) < maxChance {
		return fitting[0].String()
	}
	return "partitions were added, or producers use different partitioners"
}

// maxChance is the highest accepted probability of a wrong diagnosis. Keys from an unknown partitioner can fit two known
// partitioners, or two partition counts, by coincidence.
const maxChance = 1e-3

// Placed is a key and the partition that it was written to.
type Placed struct {
	Key       []byte
	Partition int32
}

// Detect reports whether the sampled keys were written with two different partitioners, or before and after partitions were
// added. count is the topic's partition count. found is false if one known partitioner explains all keys, if the partitioner is
// unknown, or if the sample is too small to tell.
func Detect(sample []Placed, count int32) (_ Split, found bool) {
	for _, name := range Partitioners() {
		if r := (rule{name, count}); (Split{r, r}).chance(sample) >= 0 {
			return Split{}, false
		}
	}
	all := splits(count)
	for _, s := range all {
		if c := s.chance(sample); c >= 0 && c*float64(len(all)) < maxChance {
			return s, true
		}
	}
	return Split{}, false
}

// chance returns the probability that the sample fits s by coincidence: that every key, placed at random, would land in one of
// the two partitions that s computes for it. It returns -1 if a key of the sample is in neither partition.
func (s Split) chance(sample []Placed) float64 {
	chance := 1.0
	seen := map[string]bool{}
	for _, p := range sample {
		a := s.first.partition(p.Key)
		b := s.second.partition(p.Key)
		switch {
		case len(p.Key) == 0, seen[string(p.Key)] && (p.Partition == a || p.Partition == b): // librdkafka does not hash an empty key.
			continue
		case p.Partition != a && p.Partition != b:
			return -1
		case a != b:
			chance *= 2
		}
		chance /= float64(s.second.count)
		seen[string(p.Key)] = true
	}
	return chance
}
