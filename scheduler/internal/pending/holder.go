package pending

// Holder returns the offset of the pending record that a cancel with this key and name would end, or -1.
func (s *Store) Holder(key, name []byte) int64 {
	perKey, _ := s.offsets.Readings().Scope()
	return s.pendingHolder(Name{name, key, perKey})
}
