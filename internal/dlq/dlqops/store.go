package dlqops

import (
	"errors"
	"fmt"
)

// ErrOtherStore reports that a request continues from an answer of another incident store.
var ErrOtherStore = errors.New("this request belongs to another incident store")

// CheckStore fails if a request names an incident store other than the process's own. Each store has its own
// states and replays, and numbers partitions in its own way, so a preview or a cursor means something else in another.
func CheckStore(named, own string) error {
	if named == "" || named == own {
		return nil
	}
	return fmt.Errorf("%w, %.40q, and this process has %q. Either the store was replaced, or processes with separate stores "+
		"share this address: use one process's address, or give all the same dead_letters.store_file", ErrOtherStore, named, own)
}
