package deadletter

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/contentfilter"
)

// Filter selects incidents. Fields are combined with AND and list values with OR. The zero value
// matches everything.
type Filter struct {
	Topics      []string         `json:"topics,omitempty"` // names and patterns with * and ?
	Since       time.Time        `json:"since,omitzero"`   // dead-lettered at or after this time
	Until       time.Time        `json:"until,omitzero"`   // dead-lettered before this time
	Reasons     []string         `json:"reasons,omitempty"`
	Classes     []string         `json:"classes,omitempty"` // error classes: names or patterns, as in MatchClass
	Groups      []GroupID        `json:"groups,omitempty"`
	TargetGroup string           `json:"target_group,omitempty"`
	Key         *string          `json:"key,omitempty"`     // matches the whole record key
	Text        string           `json:"text,omitempty"`    // a substring of the message or detail, case-insensitive
	Payload     string           `json:"payload,omitempty"` // a substring of the masked record value
	Fields      []string         `json:"fields,omitempty"`  // PATH=VALUE in a JSON value; different paths are combined with AND
	Headers     []string         `json:"headers,omitempty"` // NAME=VALUE; different names are combined with AND
	States      []State          `json:"states,omitempty"`
	Positions   []delay.Position `json:"positions,omitempty"`
	Replay      string           `json:"replay,omitempty"`     // incidents that the replay with this id selected
	DiedAgain   string           `json:"died_again,omitempty"` // new dead letters of records that the replay with this id sent
	// NullKey, together with an empty Key, selects records whose key is null instead of "". In JSON, the key is then "<null>".
	NullKey bool `json:"-"`
	// Snapshot, a value from Browser.Snapshot, excludes the incidents that were stored after the snapshot was
	// taken. It is valid only for the store that made it, and is not part of the HTTP API.
	Snapshot string `json:"-"`
	// Matches, unless it is nil, excludes all incidents but those at these offsets. Operations set it for their store, which
	// cannot apply Payload, Fields and Headers itself. It is neither stored nor part of the HTTP API.
	Matches map[Log][]int64 `json:"-"`
}

// HasContent reports whether the filter has a condition that only the record can answer: Payload, Fields or Headers.
func (f *Filter) HasContent() bool { return !f.content().IsEmpty() }

// Searches reports whether the filter looks into errors or records, so that it may fail to read some.
func (f *Filter) Searches() bool { return f.Text != "" || f.HasContent() }

func (f *Filter) content() contentfilter.Filter {
	return contentfilter.Filter{Fields: f.Fields, Headers: f.Headers, Payload: f.Payload}
}

func (f *Filter) withoutContent() Filter {
	rest := *f
	rest.Fields = nil
	rest.Headers = nil
	rest.Payload = ""
	return rest
}

// Match reports whether the filter selects an incident. It ignores Filter.Payload. It
// returns false if DiedAgain, Snapshot or Matches is set, which need a store, or Fields or Headers, which need the record.
func (f *Filter) Match(i *Incident) bool {
	return f.matchTime(i.Died) && f.DiedAgain == "" && f.Snapshot == "" && f.Matches == nil && len(f.Fields)+len(f.Headers) == 0 &&
		(f.Replay == "" || f.Replay == i.Replay) &&
		(f.TargetGroup == "" || f.TargetGroup == i.TargetGroup) &&
		(f.matchKey(i.Key) || f.Key != nil && len(i.Key) == MaxKey && strings.HasPrefix(*f.Key, string(i.Key))) &&
		anyOf(f.Reasons, func(r string) bool { return r == string(i.Reason) }) &&
		anyOf(f.States, func(s State) bool { return s == i.State }) &&
		f.matchGroup(i.Group) &&
		anyOf(f.Positions, func(p delay.Position) bool { return p == i.Position || p.Offset < 0 && p.Topic == i.Position.Topic }) &&
		anyOf(f.Topics, func(glob string) bool { return delay.MatchGlob(glob, i.Position.Topic) }) &&
		anyOf(f.Classes, func(glob string) bool { return MatchClass(glob, i.Class) }) &&
		(f.Text == "" || containsFold(i.Message, f.Text) || containsFold(i.Detail, f.Text))
}

func (f *Filter) matchTime(died time.Time) bool {
	return (f.Since.IsZero() || !died.Before(f.Since)) && (f.Until.IsZero() || died.Before(f.Until))
}

func (f *Filter) matchGroup(id GroupID) bool {
	return anyOf(f.Groups, func(g GroupID) bool { return strings.HasPrefix(string(id), string(g)) })
}

// MatchClass reports whether a name or pattern matches an error class, ignoring case. The last
// part of a dotted class is enough: TimeoutException matches
// java.util.concurrent.TimeoutException.
func MatchClass(glob, class string) bool {
	glob = strings.ToLower(glob)
	class = strings.ToLower(class)
	return delay.MatchGlob(glob, class) || delay.MatchGlob(glob, class[strings.LastIndexByte(class, '.')+1:])
}

// anyOf reports whether the list is empty or has a match.
func anyOf[T any](list []T, holds func(T) bool) bool {
	return len(list) == 0 || slices.ContainsFunc(list, holds)
}

func containsFold(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}

const minGroupPrefix = 4

// Validate returns an error that lists every invalid field.
func (f *Filter) Validate() error {
	var errs []error
	if f.NullKey && (f.Key == nil || *f.Key != "") {
		errs = append(errs, errors.New("a filter for the null key needs an empty Key"))
	}
	for _, glob := range f.Topics {
		if !delay.ValidGlob(glob) {
			errs = append(errs, fmt.Errorf("topic %q cannot match the name of any topic", glob))
		}
	}
	if !f.Since.IsZero() && !f.Until.IsZero() && !f.Since.Before(f.Until) {
		errs = append(errs, fmt.Errorf("since %s is not before until %s", f.Since.Format(time.RFC3339), f.Until.Format(time.RFC3339)))
	}
	for _, g := range f.Groups {
		if !validGroup(g) {
			errs = append(errs, fmt.Errorf("error group %q: want its 16 hexadecimal digits, or at least the first %d", g, minGroupPrefix))
		}
	}
	for _, s := range f.States {
		if s != Open && s != Replayed && s != Resolved && s != Discarded {
			errs = append(errs, fmt.Errorf("state %q: want %s, %s, %s or %s", s, Open, Replayed, Resolved, Discarded))
		}
	}
	for _, p := range f.Positions {
		if p.IsZero() {
			errs = append(errs, delay.ErrPosition)
		}
	}
	if slices.Contains(f.Classes, "") || slices.Contains(f.Reasons, "") {
		errs = append(errs, errors.New("an empty class or reason selects nothing: leave it out"))
	}
	return errors.Join(append(errs, f.content().Validate())...)
}

func validGroup(id GroupID) bool {
	if len(id) < minGroupPrefix || len(id) > 16 {
		return false
	}
	return strings.Trim(string(id), "0123456789abcdef") == ""
}
