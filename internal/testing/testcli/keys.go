package testcli

import "strings"

// Keys returns distinct record keys that are hard to print or to tell apart. The first is null.
func Keys() [][]byte {
	keys := [][]byte{nil}
	for _, key := range []string{
		"", "<null>", "<empty>", "ff00", "0xff00", "hex:ff00", "\xff\x00", "\ufffd\x00", "a b", " a b", "a  b", "a\nb", "a,\"b\"&", "+4917", "'+4917",
		"\u202eab", `{"id":1}`, "123e4567-e89b-12d3-a456-426614174000", strings.Repeat("\xfe", 200), strings.Repeat("k", 1200),
	} {
		keys = append(keys, []byte(key))
	}
	return keys
}
