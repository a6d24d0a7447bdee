package offset

import "slices"

// maxParts is how many failing target partitions can have their own due-time cutoff in one offset range of a commit.
const maxParts = 48

// Part identifies a partition of a target topic: Index is its number, and Of is the topic's partition count. With the
// partitioner whose id is 0, a record goes to this partition if hash(key) % Of == Index.
type Part struct{ Index, Of int32 }

// Placement tells which partitions of the target topic a record may go to. It can answer for any partitioner, because a restored
// commit may have been written while another partitioner was configured.
type Placement struct {
	// MayTake reports whether the given partitioner would send the record to partition p. It must return true if that is unknown.
	MayTake func(partitioner uint32, p Part) bool
}

// partOf identifies a failing target partition that has its own cutoff: by its topic's lane, its number and its partitioner.
type partOf struct {
	lane        uint64
	part        Part
	partitioner uint32
}

func (p *partOf) mayTake(lane uint64, at Placement) bool {
	return p.lane == lane && at.MayTake(p.partitioner, p.part)
}

// needsDS2 reports whether a commit needs metadata format ds2 to name this partition. Format ds1 supports only partitioner 0.
func (p partOf) needsDS2() bool { return p.partitioner != 0 }

// partHorizon is the due-time cutoff of one failing target partition: the records for that partition count as done up to it. If
// the whole target has an earlier cutoff, that one applies instead.
type partHorizon struct {
	partOf
	done Key
}

// boundOf returns the due-time cutoff that decides whether a record counts as done. That is its lane's cutoff, unless the record
// may go to a failing target partition that has an earlier one.
func (s *segment) boundOf(lane uint64, at Placement) Key {
	bound := s.bound(lane)
	for _, p := range s.parts {
		if p.mayTake(lane, at) {
			bound = earlier(bound, p.done)
		}
	}
	return bound
}

func (s *segment) namesPartitioners() bool { return slices.ContainsFunc(s.parts, partHorizon.needsDS2) }
