//go:build !unix

package maxprocs

import "time"

// cpuTime returns 0, so the process counts as idle and keeps all processors.
func cpuTime() time.Duration { return 0 }
