package pending

// Holder returns the offset of the pending record with this key and delay-name, or -1. It finds the record whether names were per
// key or per partition when it was read.
func (s *Store) Holder(key, name []byte) int64 {
	return s.pendingHolder(Name{Name: name, Key: key, PerKey: true})
}
