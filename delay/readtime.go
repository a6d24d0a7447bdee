package delay

// ReadTime parses the value of a time header to epoch ms, as deliver-at is parsed. The header's name is
// used only in error text.
func ReadTime(name string, v []byte) (int64, *Refusal) {
	at, kind, ref := readTime(name, v)
	if ref == nil && kind == overflow {
		return 0, malformed(name + " " + show(v) + " is beyond 2^63-1")
	}
	return at, ref
}
