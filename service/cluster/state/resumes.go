package state

import (
	"cmp"
	"time"
)

// Resume says when a target was last resumed.
type Resume struct {
	At time.Time
	// Kept is the last such time that Entry.Resumed has stored. A later one is forgotten when compaction removes its tombstone.
	Kept time.Time
}

// Resumes returns the resumes that the reader has seen, by target. The caller must not change them.
func (r *Reader) Resumes() map[string]Resume {
	if r.resumes == nil {
		r.resumes = r.changes.resumes()
	}
	return r.resumes
}

func (c changes) resumes() map[string]Resume {
	resumes := map[string]Resume{}
	for _, last := range c {
		if last.Pause != nil {
			continue
		}
		resume := resumes[last.Target]
		if !last.Resumed.IsZero() {
			resume.Kept = last.Resumed
		}
		if at := cmp.Or(last.Resumed, time.UnixMilli(last.Timestamp).UTC()); at.After(resume.At) {
			resume.At = at
		}
		resumes[last.Target] = resume
	}
	return resumes
}
