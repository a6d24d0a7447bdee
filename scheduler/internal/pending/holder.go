package pending

// Holder returns the offset of the pending record with this key and name, in either scope, or -1.
func (s *Store) Holder(key, name []byte) int64 {
	return s.pendingHolder(Name{Name: name, Key: key, PerKey: true})
}
