package manage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode"

	"delay-scheduler/delay"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/http/httpapi"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// Selection chooses schedules by the version in force. Fields are combined with AND, and the values of one with OR.
// The zero value selects all.
type Selection struct {
	Keys    [][]byte // whole names; JSON also matches a name that its schema decodes to that
	Targets []string // topics; * and ? are wildcards
	Sources []string // the topics that the runs go through, with wildcards
	// Content selects by the value and the headers. It reveals them, as Keys reveals names.
	Content contentfilter.Filter
	// MaxFound, if positive, replaces the constant MaxFound for Find. It is no condition.
	MaxFound int
}

// IsEmpty reports whether the selection has no condition.
func (s Selection) IsEmpty() bool {
	return len(s.Keys)+len(s.Targets)+len(s.Sources) == 0 && s.Content.IsEmpty()
}

// selector is a compiled Selection, for one call.
type selector struct {
	keys     map[string]bool
	jsonKeys [][]byte
	targets  []string
	sources  []string
	content  *contentfilter.Matcher
	viewer   recordview.Viewer

	room      int  // how many more schedules may be kept
	truncated bool // a match was left out for lack of room

	searched   int64  // the records that were searched by content
	unreadable int    // the schedules that could not be compared
	example    string // the position of one of those
}

// unlimited is a selector's room if only schedules.max_count limits it.
const unlimited = 1<<31 - 1

func (s *Service) compile(selection Selection) (_ *selector, err error) {
	if slices.Contains(selection.Targets, "") || slices.Contains(selection.Sources, "") {
		return nil, invalidf("a source or target is empty: give a topic name or a pattern")
	}
	sel := &selector{
		keys: map[string]bool{}, targets: selection.Targets, sources: selection.Sources, viewer: recordview.Viewer{Mask: s.mask}, room: unlimited,
	}
	for _, key := range selection.Keys {
		sel.keys[string(key)] = true
		if mask.LooksLikeJSON(key) {
			sel.jsonKeys = append(sel.jsonKeys, key)
		}
	}
	if sel.jsonKeys != nil || !selection.Content.IsEmpty() { // Nothing else needs the registry's credentials.
		if sel.viewer.Schemas, err = setup.SchemaRegistry(s.config, s.log); err != nil {
			return nil, err
		}
	}
	sel.content, err = sel.viewer.Matcher(selection.Content.Fields, selection.Content.Headers, selection.Content.Payload)
	return sel, httpapi.Mark(err, ErrInvalid)
}

// compileUnlessEmpty returns nil for an empty selection.
func (s *Service) compileUnlessEmpty(selection Selection) (*selector, error) {
	if selection.IsEmpty() {
		return nil, nil
	}
	return s.compile(selection)
}

// notes say what the search may have missed, and why it found nothing. sel may be nil.
func (sel *selector) notes() []string {
	if sel == nil {
		return nil
	}
	notes := []string{sel.unreadableNote(), sel.content.Miss(sel.searched, "schedule record")}
	if sel.truncated {
		notes = append(notes, "too many invalid records match, so some schedules are left out: see the topic's dead letters")
	}
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}

// named selects the schedule with exactly this name.
func named(name string) *selector {
	return &selector{keys: map[string]bool{name: true}, room: unlimited}
}

// match judges one record as if it were in force. It does not parse the schedule, because most records fail it.
func (sel *selector) match(ctx context.Context, rec *delay.Record) (contentfilter.Result, error) {
	if rec.Value == nil || len(rec.Key) == 0 || !sel.hasTarget(rec) {
		return contentfilter.NoMatch, nil
	}
	byKey, err := sel.matchKey(ctx, rec)
	if byKey == contentfilter.NoMatch || sel.content == nil {
		return byKey, err
	}
	sel.searched++
	byContent, err := sel.content.Match(ctx, rec)
	return min(byKey, byContent), err
}

func (sel *selector) hasTarget(rec *delay.Record) bool {
	if len(sel.targets) == 0 {
		return true
	}
	isPadding := func(c rune) bool { return c == '"' || unicode.IsSpace(c) } // spec.Parser ignores it.
	return matchesAny(sel.targets, string(bytes.TrimFunc(delay.Find(rec.Headers, delay.HeaderTargetTopic), isPadding)))
}

func (sel *selector) matchKey(ctx context.Context, rec *delay.Record) (contentfilter.Result, error) {
	if len(sel.keys) == 0 || sel.keys[string(rec.Key)] {
		return contentfilter.Match, nil
	}
	for _, key := range sel.jsonKeys {
		switch matches, err := sel.viewer.MatchesKey(ctx, rec, key); {
		case matches:
			return contentfilter.Match, nil
		case errors.Is(err, schemaregistry.ErrUnavailable):
			return contentfilter.NoMatch, fmt.Errorf("compare the key with decoded names: %w", err)
		case err != nil:
			return contentfilter.Undecoded, nil
		}
	}
	return contentfilter.NoMatch, nil
}

func matchesAny(globs []string, topic string) bool {
	return len(globs) == 0 || slices.ContainsFunc(globs, func(glob string) bool { return delay.MatchGlob(glob, topic) })
}
