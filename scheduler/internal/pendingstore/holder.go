package pendingstore

// Holder returns the offset of the pending record with this key and delay-name, or -1. It works whether the source's setting
// "names" was key or partition when the record was read.
func (s *Store) Holder(key, name []byte) int64 {
	return s.pendingHolder(Name{Name: name, Key: key, PerKey: true})
}
