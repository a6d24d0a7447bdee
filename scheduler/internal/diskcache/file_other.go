//go:build !linux

package diskcache

import "errors"

// Discard implements File.
func (unlinkedFile) Discard(_, _ int64) error { return errors.ErrUnsupported }

// WriteBack implements File.
func (unlinkedFile) WriteBack() {}

func inMemory(string) bool { return false }
