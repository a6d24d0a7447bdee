package dlqops

import (
	"errors"
	"fmt"
)

// ErrOtherStore means that a request follows up on a dry run or page cursor from a different incident store than this process's.
var ErrOtherStore = errors.New("this request belongs to another incident store")

// CheckStore fails if the store id that a request names differs from this process's own. An empty id is accepted. Each store has
// its own incident states, replays and row ids, so one store's dry run or page cursor is not valid for another.
func CheckStore(named, own string) error {
	if named == "" || named == own {
		return nil
	}
	return fmt.Errorf("%w, %.40q, and this process has %q. Either the store was replaced, or processes with separate stores "+
		"share this address: use one process's address, or give all the same dead_letters.store_file", ErrOtherStore, named, own)
}
