// Package spelling recognises misspellings of the optional headers, whose absence is no error. It has no state.
package spelling

import (
	"bytes"

	"delay-scheduler/delay"
)

// A name with another length is no misspelling.
const (
	minLength = len("delaynam")
	maxLength = 32
)

var headers = [...]struct {
	name   string
	folded []byte
	stem   []byte // what other forms of the word begin with, such as delay-expiry; nil if there are none
}{
	{delay.HeaderDelayName, []byte("delayname"), nil},
	{delay.HeaderDelayCancel, []byte("delaycancel"), []byte("delaycancel")},
	{delay.HeaderDelayExpiresAt, []byte("delayexpiresat"), []byte("delayexpir")},
}

// Suspect reports whether Meant can have a result for a header name. It is inlined, and rules out most names.
func Suspect(key []byte) bool {
	if len(key) < minLength || len(key) > maxLength {
		return false
	}
	first := lower(key[0])
	if first == 'x' {
		first = lower(key[2])
	}
	return first == 'd' && string(key) != delay.HeaderDelayMS
}

// Meant returns the header that key misspells, or "". Case, separators, the prefix "x-" and one typo make a misspelling.
func Meant(key []byte) string {
	switch string(key) {
	case delay.HeaderDelayName, delay.HeaderDelayCancel, delay.HeaderDelayExpiresAt, delay.HeaderDeliverAt:
		return ""
	}
	if !Suspect(key) {
		return ""
	}
	folded := make([]byte, 0, maxLength)
	for _, c := range key {
		switch c {
		case '-', '_', '.', ' ':
		default:
			folded = append(folded, lower(c))
		}
	}
	folded = bytes.TrimPrefix(folded, []byte("x"))
	for i := range headers {
		h := &headers[i]
		otherForm := h.stem != nil && bytes.HasPrefix(folded, h.stem)
		if otherForm || withinOneTypo(folded, h.folded) {
			return h.name
		}
	}
	return ""
}

// lower returns an ASCII letter in lower case. It turns no other byte into a letter.
func lower(c byte) byte { return c | ('a' - 'A') }

// withinOneTypo reports whether a and b differ by at most one added, missing or wrong byte, or by two swapped neighbours.
func withinOneTypo(a, b []byte) bool {
	for min(len(a), len(b)) > 0 && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}
	for min(len(a), len(b)) > 0 && a[len(a)-1] == b[len(b)-1] {
		a = a[:len(a)-1]
		b = b[:len(b)-1]
	}
	if len(a) == 2 && len(b) == 2 {
		return a[0] == b[1] && a[1] == b[0]
	}
	return max(len(a), len(b)) <= 1
}
