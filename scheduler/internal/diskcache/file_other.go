//go:build !linux

package diskcache

// Discard implements File. The space is reused, and returns when the cache is empty.
func (unlinkedFile) Discard(_, _ int64) {}

func inMemory(string) bool { return false }
