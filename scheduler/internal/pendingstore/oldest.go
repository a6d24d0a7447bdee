package pendingstore

import (
	"math"
	"math/bits"
)

const (
	ageBits      = 6 // the ages in one ageClass differ by at most 1/32
	ageClassSize = 64
)

// oldestDue finds the earliest due time in a queue that is not sorted by it. The result stays that of a record that has left the
// queue while others of about the same age are in it. The zero value is empty.
type oldestDue map[int64]ageClass

type ageClass struct {
	records int
	due     int64
}

// classOf rounds an age in ms down to its first ageBits.
func classOf(age int64) int64 {
	shift := max(bits.Len64(uint64(age))-ageBits, 0)
	return age >> shift << shift
}

func (o *oldestDue) add(due, age int64) {
	if *o == nil {
		*o = oldestDue{}
	}
	class := classOf(age)
	c := (*o)[class]
	if c.records == 0 || due < c.due {
		c.due = due
	}
	c.records++
	(*o)[class] = c
}

func (o *oldestDue) remove(age int64) {
	class := classOf(age)
	c := (*o)[class]
	c.records--
	if c.records > 0 {
		(*o)[class] = c
		return
	}
	delete(*o, class)
	if len(*o) == 0 {
		*o = nil
	}
}

// due returns math.MaxInt64 if there are no records.
func (o *oldestDue) due() int64 {
	oldest := int64(math.MaxInt64)
	for _, c := range *o {
		oldest = min(oldest, c.due)
	}
	return oldest
}

func (o *oldestDue) bytes() int64 { return int64(len(*o)) * ageClassSize }
