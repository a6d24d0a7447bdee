// Package audit defines the format in which an operator's name and reason are stored with a change to pending or
// held records.
//
// Whoever may write to the topic or the group can write an entry, so an entry proves nothing and its text is untrusted.
package audit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"delay-scheduler/delay"
)

const (
	// MaxText limits an operator's name and reason, in bytes each. A pause of a target has the same limit.
	MaxText = 500
	// MaxEntries is how many of its latest changes a record keeps.
	MaxEntries = 5
	// maxEncoded limits an encoded Entry, in bytes. It is enough even if JSON escapes every byte of the name and the reason.
	maxEncoded = 13 * MaxText
)

var actions = []string{"cancel", "reschedule", "release", "accept", "set", "pause", "resume", "trigger", "delete"}

// Entry says who made a change, when and why.
type Entry struct {
	Action string    `json:"action"`
	By     string    `json:"by"`
	Reason string    `json:"reason,omitempty"`
	At     time.Time `json:"at"` // by the clock of the process that made the change
}

// CheckText returns why s cannot be a name or a reason, or nil.
func CheckText(s string) error {
	switch {
	case len(s) > MaxText:
		return fmt.Errorf("has %d bytes, must have at most %d", len(s), MaxText)
	case !utf8.ValidString(s) || strings.ContainsRune(s, 0):
		return fmt.Errorf("%.40q must be valid UTF-8 without NUL characters", s)
	}
	return nil
}

// Check returns an error unless both the name and the reason pass CheckText.
func Check(by, reason string) error {
	if err := CheckText(by); err != nil {
		return fmt.Errorf("the operator name %w", err)
	}
	if err := CheckText(reason); err != nil {
		return fmt.Errorf("the reason %w", err)
	}
	return nil
}

// Encode returns the entry as one line of JSON.
func (e Entry) Encode() []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	e.At = e.At.UTC().Truncate(time.Millisecond)
	_ = enc.Encode(e) // Encoding fails only for a year outside 0 to 9999, which Parse would reject anyway.
	return bytes.TrimSpace(b.Bytes())
}

// Parse decodes an entry, and reports whether it is valid. It ignores unknown fields.
func Parse(b []byte) (e Entry, ok bool) {
	if len(b) > maxEncoded || json.Unmarshal(b, &e) != nil {
		return Entry{}, false
	}
	e.At = e.At.UTC().Truncate(time.Millisecond)
	if !slices.Contains(actions, e.Action) || e.By == "" || Check(e.By, e.Reason) != nil || e.At.Year() < 1970 || e.At.Year() > 9999 {
		return Entry{}, false
	}
	return e, true
}

// Of returns the latest valid entries in a record's headers, at most MaxEntries and oldest first.
func Of(headers []delay.Header) (entries []Entry) {
	for _, h := range slices.Backward(headers) {
		if string(h.Key) != delay.HeaderDelayChange || len(entries) == MaxEntries {
			continue
		}
		if e, ok := Parse(h.Value); ok {
			entries = append(entries, e)
		}
	}
	slices.Reverse(entries)
	return entries
}

// Write returns out with its delay-change headers replaced by the given entries. Only the last MaxEntries are kept.
func Write(out delay.Outgoing, entries ...Entry) delay.Outgoing {
	var values [][]byte
	for _, e := range entries[max(0, len(entries)-MaxEntries):] {
		values = append(values, e.Encode())
	}
	return out.WithChanges(values...)
}
