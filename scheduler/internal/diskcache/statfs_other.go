//go:build !linux && !darwin

package diskcache

// Space implements File. The service is not released for these systems.
func (unlinkedFile) Space() (usable, total int64, err error) { return 0, 0, nil }
