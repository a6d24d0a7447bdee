package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"delay-scheduler/internal/kafkaio"
)

// warnedFor is how long the process reports a warning about a partition's start. It outlasts the alert's wait.
const warnedFor = time.Hour

// startWarnings remembers the warnings about how partitions started. They stay with this process after a partition has moved,
// because the next owner finds an ordinary commit. The zero value is ready to use.
type startWarnings struct {
	mu  sync.Mutex                        // guards the map
	all map[kafkaio.Trouble]time.Duration // the boot time of each
}

func (w *startWarnings) add(c kafkaio.Claim, reason, detail string, boot time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.all == nil {
		w.all = map[kafkaio.Trouble]time.Duration{}
	}
	w.all[kafkaio.Trouble{Reason: reason, Subject: fmt.Sprintf("%s/%d", c.Topic, c.Partition), Detail: detail}] = boot
}

func (w *startWarnings) degradations(boot time.Duration) []kafkaio.Trouble {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.all, func(_ kafkaio.Trouble, at time.Duration) bool { return boot-at >= warnedFor })
	return slices.SortedFunc(maps.Keys(w.all), func(a, b kafkaio.Trouble) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Reason, b.Reason))
	})
}
