//go:build !linux

package wait

import "time"

// kernelTimer does nothing here: kqueue and Windows do not round the runtime's wait to milliseconds.
type kernelTimer struct{}

func (*kernelTimer) set(time.Duration) {}
func (*kernelTimer) close()            {}
