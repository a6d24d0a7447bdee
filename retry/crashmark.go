package retry

import "delay-scheduler/internal/offset"

// crashMark is what a commit tells the partition's next owner about crashes. A process cannot commit its own crash, so it
// counts one before it calls the handler, and takes that back when the call or its ownership ends in order.
type crashMark struct {
	crashes int // at this place in the partition, up to isolateAfter
	suspect suspect
}

// suspect is a record that was the only one with a handler when the process crashed. The zero value is no record.
type suspect struct {
	offset  int64
	crashes int
}

func (s suspect) crashesAt(at int64) int {
	if s.offset != at {
		return 0
	}
	return s.crashes
}

// A mark is stored in the commit's nonce, which every release accepts with any value. From the highest bit:
//
//	markTag 16, crashes 2, the suspect's crashes 4, the low bits of its offset 26, the low bits of the writer's nonce 16
const (
	markTag = 0xc7a5

	tagShift            = 48
	crashesShift        = 46
	suspectCrashesShift = 42
	suspectOffsetShift  = 16

	crashesMask       = 1<<2 - 1
	highestMaxCrashes = 1<<4 - 1
	suspectOffsetMask = 1<<26 - 1
	writerMask        = 1<<16 - 1
)

// nonce returns the nonce for a commit of the given offset. It leaves out a suspect whose offset would be ambiguous.
func (m crashMark) nonce(writer uint64, committed int64) uint64 {
	if m.crashes == 0 {
		return unmarked(writer)
	}
	nonce := markTag<<tagShift | uint64(m.crashes)<<crashesShift | writer&writerMask
	if distance := m.suspect.offset - committed; 0 <= distance && distance <= suspectOffsetMask {
		nonce |= uint64(m.suspect.crashes) << suspectCrashesShift
		nonce |= uint64(m.suspect.offset&suspectOffsetMask) << suspectOffsetShift
	}
	return nonce
}

// unmarked returns a writer's nonce for a commit without a mark. It lacks the highest bit of markTag, so it never looks like one.
func unmarked(writer uint64) uint64 { return writer &^ (1 << 63) }

// markOf returns the mark of a commit, which may be nil.
func markOf(commit *offset.Set) crashMark {
	if commit == nil || commit.Nonce>>tagShift != markTag {
		return crashMark{}
	}
	m := crashMark{crashes: int(commit.Nonce >> crashesShift & crashesMask)}
	if m.crashes > isolateAfter {
		return crashMark{}
	}
	crashes := int(commit.Nonce >> suspectCrashesShift & highestMaxCrashes)
	if m.crashes == isolateAfter && crashes > 0 {
		distance := (int64(commit.Nonce>>suspectOffsetShift) - commit.Offset) & suspectOffsetMask
		m.suspect = suspect{offset: commit.Offset + distance, crashes: crashes}
	}
	return m
}

// markedBy reports whether a commit's nonce holds a mark of the given writer.
func markedBy(nonce, writer uint64) bool {
	return nonce>>tagShift == markTag && nonce&writerMask == writer&writerMask
}
