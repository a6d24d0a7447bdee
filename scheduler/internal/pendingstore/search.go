package pendingstore

import "time"

// A search through the lanes' queues, for expired or cancelled records, runs at most every searchInterval. After a long search it
// waits searchPace for each record visited, so that searching takes at most about 1% of a processor.
const (
	searchInterval = time.Second
	searchPace     = 10 * time.Microsecond
)

// nextSearchAt returns the earliest boot time of the search that follows one at boot.
func nextSearchAt(boot time.Duration, visited int) time.Duration {
	return boot + max(searchInterval, time.Duration(visited)*searchPace)
}
