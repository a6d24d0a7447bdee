package pending

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/cluster/sourcelog"
	"delay-scheduler/service/recordview"
)

const maxKey = 512

// MaskedText is printed for a key or name that the mask hides.
const MaskedText = "<masked>"

// State is the state of a record in a source topic.
type State string

// The states. A listing has only pending, held and unknown records.
const (
	StatePending   State = "pending"
	StateHeld      State = "held"
	StateDone      State = "done" // delivered, dead-lettered, or dropped from a hold
	StateCancelled State = "cancelled"
	StateReplaced  State = "replaced"
	StateUnknown   State = "unknown" // the record may have been sent: its cancel came late, or the progress topic cannot be read
	StateCancel    State = "cancel"  // the record is itself a delay-cancel record
	StateControl   State = "control" // the record is itself a control record, which cancels by offset
	StateIgnored   State = "ignored" // the scheduler does not read the record's topic
	StateDeleted   State = "deleted" // the record is no longer in the log
)

// Label returns the state as pages and tables show it. "done" would read as a success, but includes dead letters.
func (s State) Label() string {
	if s == StateDone {
		return "not pending"
	}
	return string(s)
}

// Encoding says how a key or name is written in a Record. The empty Encoding means plain text.
type Encoding string

// The encodings other than plain text.
const (
	EncodingHex    Encoding = "hex"    // for bytes that are not printable text
	EncodingMasked Encoding = "masked" // hidden by dead_letters.mask
)

// Record describes a record without its payload.
type Record struct {
	Position delay.Position `json:"position"`
	// DelayID is the delay-id header that the record is forwarded with. It stays the same when the record is copied to a new
	// offset, by a reschedule or by the scheduler (carry).
	DelayID string `json:"delay_id,omitempty"`
	// Carried says that the record at Position is a copy, which the scheduler appended before
	// retention could delete the original. Timestamp is still the original's.
	Carried bool `json:"carried,omitempty"`
	// Rescheduled says that the record at Position is a copy, to which an operator gave another due time.
	Rescheduled bool      `json:"rescheduled,omitempty"`
	State       State     `json:"state"`
	Due         time.Time `json:"due,omitzero"`
	Target      string    `json:"target,omitempty"`
	// Refused is the reason why the record is invalid and goes to the DLQ. For such a record, the field
	// Due holds its timestamp and the field Target names the DLQ, unless it was pending before the rules changed.
	Refused   string    `json:"refused,omitempty"`
	Timestamp time.Time `json:"timestamp,omitzero"`
	Expires   time.Time `json:"expires,omitzero"`
	// Expired says that the record is still pending but will go to the DLQ, because Expires has passed or is before
	// its due time.
	Expired bool  `json:"expired,omitempty"`
	Attempt int32 `json:"attempt,omitempty"`
	// Snoozed says that a consumer has put the record off without failing. Attempt is then that of its last delivery, or 0.
	Snoozed bool `json:"snoozed,omitempty"`
	// Snoozes counts all of the record's snoozes, also those before a later failure.
	Snoozes int `json:"snoozes,omitempty"`
	Size    int `json:"size"` // the size of the value, in bytes

	Key          *string  `json:"key"` // nil for a null key
	KeyEncoding  Encoding `json:"key_encoding,omitempty"`
	KeyTruncated bool     `json:"key_truncated,omitempty"`
	Name         string   `json:"name,omitempty"`
	NameEncoding Encoding `json:"name_encoding,omitempty"`
	// KeyText and NameText are the key and name in the notation that commands and filters accept. Each is set only if it differs
	// from Key or Name and is not masked.
	KeyText  string `json:"key_text,omitempty"`
	NameText string `json:"name_text,omitempty"`
	// KeyJSON is the key decoded with its Schema Registry schema, with dead_letters.mask applied.
	KeyJSON string `json:"key_json,omitempty"`
	// LastAttempt is, for a retry, the number of the last attempt that its source allows, including excused ones.
	LastAttempt int64 `json:"-"`
	// LastError is the masked error of a retry's previous attempt, for the console. See Query.LastErrors.
	LastError string `json:"-"`
}

// PrintedAttempt returns "2 of 5" for a retry, only "6" if no attempt is left, and "" for any other record.
func (r Record) PrintedAttempt() string {
	switch {
	case r.Attempt <= 0:
		return ""
	case int64(r.Attempt) > r.LastAttempt:
		return fmt.Sprint(r.Attempt)
	}
	return fmt.Sprintf("%d of %d", r.Attempt, r.LastAttempt)
}

// PrintedSnoozes returns "snoozed 3 times" for a snooze, "snoozed once before" for a later retry, and "" for any other record.
func (r Record) PrintedSnoozes() string {
	text := fmt.Sprintf("snoozed %d times", r.Snoozes)
	switch r.Snoozes {
	case 0:
		text = "snoozed" // A consumer without a library may not count.
	case 1:
		text = "snoozed once"
	}
	switch {
	case r.Snoozed:
		return text
	case r.Snoozes > 0:
		return text + " before"
	}
	return ""
}

// IsRetry reports whether a consumer has asked to get the record again, after a failure or with a snooze.
func (r Record) IsRetry() bool { return r.Attempt > 0 || r.Snoozed }

// PrintedKey returns the key in the notation that commands and filters accept, or <masked>.
func (r Record) PrintedKey() string {
	if r.Key == nil {
		return notation.NullKey
	}
	return printed(*r.Key, r.KeyText, r.KeyEncoding)
}

// PrintedName returns the delay-name in the notation that commands and filters accept, or <masked>. It is empty if
// the record has no name.
func (r Record) PrintedName() string { return printed(r.Name, r.NameText, r.NameEncoding) }

func printed(value, text string, e Encoding) string {
	if e == EncodingMasked {
		return MaskedText
	}
	return cmp.Or(text, value)
}

// textOf returns a key or name in the notation that commands and filters accept. It returns "" if the key or name is masked,
// or if the result would equal value.
func textOf(b []byte, value string, e Encoding) string {
	text := notation.RecordKey{Bytes: b[:min(len(b), notation.MinCutKey)], Cut: len(b) > notation.MinCutKey}.String()
	if e == EncodingMasked || text == value {
		return ""
	}
	return text
}

// describe builds the Record for a listing. It sets only the states pending, held and unknown; Service.Show sets the others.
func (s *Service) describe(ctx context.Context, m match, parser *delay.Parser, rec *delay.Record) Record {
	effect := m.p.effectOf(rec)
	r := Record{
		Position: m.p.position(m.offset), Carried: effect.Copy && !effect.rescheduled, Rescheduled: effect.rescheduled, State: StatePending, Target: m.to,
		Timestamp: safejson.Time(effect.Origin.Timestamp), Size: len(rec.Value),
	}
	switch {
	case m.is(held):
		r.State = StateHeld
	case m.is(unknown):
		r.State = StateUnknown
	}
	if !m.is(isCancel | isControl) {
		req := sourcelog.Judge(m.p.source, parser, rec, m.entry)
		ref := cmp.Or(req.Refusal, req.Deferred)
		r.DelayID = delay.Identity(m.p.topic, m.p.number, effect.Origin.Offset, effect.Origin.Timestamp)
		r.Due = safejson.Time(m.due)
		r.Attempt = req.Attempt
		r.Snoozed = req.Snoozed
		if r.IsRetry() { // A delayed record may have copied the header from another.
			r.Snoozes = delay.Snoozes(rec)
		}
		if r.Attempt > 0 {
			r.LastAttempt = int64(m.p.source.Attempts) + int64(req.Excused)
		}
		deadline := m.p.source.Rules.Deadline(m.due, req.Expires)
		if ref != nil {
			r.Refused = string(ref.Reason)
		} else if deadline < delay.LatestTime {
			r.Expires = safejson.Time(deadline)
			r.Expired = !m.is(notPending|unknown) && deadline < max(m.due, wall.Now().UnixMilli())
		}
	}
	s.identify(&r, rec.Key, effect.Name)
	var hidden bool
	if r.KeyJSON, hidden = s.viewer().Key(ctx, rec.Key, rec.Headers); hidden {
		r.Key = new("***")
		r.KeyEncoding = EncodingMasked
		r.KeyText = ""
	}
	return r
}

func (s *Service) identify(r *Record, key, name []byte) {
	shown, _, headers := recordview.Show(s.mask, &delay.Record{Key: key, Headers: []delay.Header{{Key: []byte(delay.HeaderDelayName), Value: name}}})
	if key != nil {
		r.Key = new(string)
		r.KeyTruncated = len(key) > maxKey
		*r.Key, r.KeyEncoding = s.encode(key, shown)
		r.KeyText = textOf(key, *r.Key, r.KeyEncoding)
	} else {
		r.KeyText = notation.NullKey
	}
	if name != nil {
		r.Name, r.NameEncoding = s.encode(name, headers[0])
		r.NameText = textOf(name, r.Name, r.NameEncoding)
	}
}

// encode returns a key or name as text or hexadecimal. It hides the whole value if the mask hides any part of
// it.
func (s *Service) encode(b []byte, shown recordview.Shown) (string, Encoding) {
	// Hide truncated JSON too, because the mask rules have not checked the part that was cut off.
	if shown.Masked || s.mask != nil && shown.Cut && shown.Form == recordview.FormJSON {
		return "***", EncodingMasked
	}
	text := string(b[:min(len(b), maxKey)])
	if utf8.Valid(b) && !strings.ContainsFunc(string(b), func(c rune) bool { return !unicode.IsPrint(c) }) {
		return strings.ToValidUTF8(text, ""), ""
	}
	return hex.EncodeToString([]byte(text)), EncodingHex
}

// printKey returns a record's key as listings print it.
func (s *Service) printKey(ctx context.Context, rec *delay.Record) string {
	if _, hidden := s.viewer().Key(ctx, rec.Key, rec.Headers); hidden {
		return printed("", "", EncodingMasked)
	}
	var r Record
	s.identify(&r, rec.Key, nil)
	return r.PrintedKey()
}

// join is like strings.Join, but leaves out empty parts.
func join(separator string, parts ...string) string {
	var kept []string
	for _, part := range parts {
		if part != "" {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, separator)
}
