package pending

// Holder returns the offset of the pending record that a cancel with this key and name would end, or -1.
func (s *Store) Holder(_, name []byte) int64 {
	if offset := s.names.get(name); offset != noOffset && s.offsets.IsPending(offset) {
		return offset
	}
	return -1
}
