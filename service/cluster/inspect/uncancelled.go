package inspect

import "delay-scheduler/service/cluster/sourcelog"

// maxTracked is the most records that one uncancelled set tracks. It bounds the set's memory to about 10 MB.
const maxTracked = 50_000

// uncancelled holds a value of type T for each record of one partition that no later record has cancelled or replaced.
type uncancelled[T any] struct {
	records map[int64]tracked[T] // by offset
	names   sourcelog.Names
}

type tracked[T any] struct {
	name  sourcelog.Name
	value T
}

// apply removes the records that a later record cancels or replaces.
func (u *uncancelled[T]) apply(e *sourcelog.Effect) {
	u.names.End(e.Scoped, u.remove)
	if e.Copy && !e.Misplaced {
		u.remove(e.Of)
	}
	for _, at := range e.Cancelled {
		u.remove(at)
	}
}

func (u *uncancelled[T]) remove(at int64) {
	u.names.Remove(u.records[at].name, at)
	delete(u.records, at)
}

// add tracks a record. It returns false if maxTracked records are already tracked.
func (u *uncancelled[T]) add(at int64, name sourcelog.Name, value T) bool {
	if u.records == nil {
		u.records = map[int64]tracked[T]{}
	}
	if len(u.records) >= maxTracked {
		return false
	}
	u.records[at] = tracked[T]{name, value}
	u.names.Set(name, at)
	return true
}
