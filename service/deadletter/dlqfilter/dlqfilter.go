// Package dlqfilter parses dead-letter filters for the command line, the HTTP API and the console,
// so that all three accept the same forms. It has no state.
package dlqfilter

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/service/deadletter"
)

// Form is a deadletter.Filter as the user wrote it. A nil field was not given.
//
// Each value of Topics, Groups, States and Positions may be a comma-separated list. Reasons, Classes, Fields,
// Headers and Key are never split, because producers choose them and they may contain commas.
type Form struct {
	Topics      []string `json:"topics,omitempty"`
	Since       *string  `json:"since,omitempty"`
	Until       *string  `json:"until,omitempty"`
	Reasons     []string `json:"reasons,omitempty"`
	Classes     []string `json:"classes,omitempty"`
	Groups      []string `json:"groups,omitempty"`
	TargetGroup string   `json:"target_group,omitempty"`
	Key         *string  `json:"key,omitempty"`
	KeyHex      *string  `json:"key_hex,omitempty"`
	Text        string   `json:"text,omitempty"`
	Payload     *string  `json:"payload,omitempty"`
	Fields      []string `json:"fields,omitempty"`
	Headers     []string `json:"headers,omitempty"`
	States      []string `json:"states,omitempty"`
	Positions   []string `json:"positions,omitempty"`
	Replay      string   `json:"replay,omitempty"`
	DiedAgain   string   `json:"died_again,omitempty"`
}

// Parse converts and validates the form. A time without a zone is in the zone of now. After an
// error the filter lacks the invalid values, so it must not be used to select records.
func (form *Form) Parse(now time.Time) (deadletter.Filter, notation.FieldErrors) {
	var errs notation.FieldErrors
	parseTime := func(field string, s *string) time.Time {
		if s == nil {
			return time.Time{}
		}
		t, err := notation.AgeOrTime(*s, now)
		errs.Add(field, err)
		return t
	}
	f := deadletter.Filter{
		Topics:    notation.List(&errs, "topics", form.Topics, notation.TopicPattern),
		Since:     parseTime("since", form.Since),
		Until:     parseTime("until", form.Until),
		Groups:    notation.List(&errs, "groups", form.Groups, GroupID),
		States:    notation.List(&errs, "states", form.States, state),
		Positions: notation.List(&errs, "positions", form.Positions, delay.ParsePosition),
		Reasons:   form.Reasons, Classes: form.Classes, TargetGroup: form.TargetGroup,
		Text: form.Text, Fields: form.Fields, Headers: form.Headers, Replay: form.Replay, DiedAgain: form.DiedAgain,
	}
	if form.Payload != nil {
		f.Payload = *form.Payload
	}
	form.refuseEmptyContent(&errs)
	key, err := notation.KeyOf(form.Key, form.KeyHex)
	errs.Add("key_hex", err)
	if key != nil {
		// The key was copied from truncated output. Cut it to MaxKey bytes, because the filter takes a key of that length as a
		// prefix.
		if key.Cut {
			key.Bytes = key.Bytes[:deadletter.MaxKey]
		}
		f.Key = new(string(key.Bytes))
		f.NullKey = key.Bytes == nil
	}
	errs.Add("", f.Validate())
	return f, errs
}

var errEmpty = errors.New("is empty: give a value, or leave it out")

// refuseEmptyContent refuses a filter by content that is given but empty, because it would select every record.
func (form *Form) refuseEmptyContent(errs *notation.FieldErrors) {
	if form.Payload != nil && *form.Payload == "" {
		errs.Add("payload", errEmpty)
	}
	if form.Fields != nil && len(form.Fields) == 0 {
		errs.Add("fields", errEmpty)
	}
	if form.Headers != nil && len(form.Headers) == 0 {
		errs.Add("headers", errEmpty)
	}
}

var groupDigits = regexp.MustCompile(`^[0-9a-fA-F]{4,16}$`)

// GroupID parses the id of an error group, or a prefix of it, in any case.
func GroupID(s string) (deadletter.GroupID, error) {
	if !groupDigits.MatchString(s) {
		return "", fmt.Errorf("is %.40q, must be an error group: its 16 hexadecimal digits, or at least the first 4", s)
	}
	return deadletter.GroupID(strings.ToLower(s)), nil
}

// Position parses topic/partition/offset, the position of one record. Unlike a filter, it does not accept a bare topic name.
func Position(s string) (delay.Position, error) {
	at, err := delay.ParsePosition(s)
	if err == nil && at.Offset < 0 {
		err = fmt.Errorf("%q: %w", s, delay.ErrPosition)
	}
	return at, err
}

func state(s string) (deadletter.State, error) {
	switch state := deadletter.State(strings.ToLower(s)); state {
	case deadletter.Open, deadletter.Replayed, deadletter.Resolved, deadletter.Discarded:
		return state, nil
	}
	return "", fmt.Errorf("is %.40q, must be open, replayed, resolved or discarded", s)
}

// allStates is the name that selects error groups in every state.
const allStates = "all"

// GroupStates parses the states of error groups. A nil result means every state.
func GroupStates(values []string) ([]deadletter.GroupState, notation.FieldErrors) {
	var errs notation.FieldErrors
	states := notation.List(&errs, "states", values, groupState)
	if slices.Contains(states, allStates) {
		return nil, errs
	}
	return states, errs
}

func groupState(s string) (deadletter.GroupState, error) {
	switch state := deadletter.GroupState(strings.ToLower(s)); state {
	case "ack", "acked":
		return deadletter.GroupAcknowledged, nil
	case deadletter.GroupOpen, deadletter.GroupAcknowledged, deadletter.GroupResolved, allStates:
		return state, nil
	}
	return "", fmt.Errorf("is %.40q, must be open, acknowledged, resolved or all", s)
}
