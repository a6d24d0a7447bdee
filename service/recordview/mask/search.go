package mask

import (
	"slices"
	"strings"
)

const (
	// minSecret is the shortest value that is hidden without quotes around it. Shorter ones occur in a text by chance.
	minSecret = 6
	// fewSecrets is up to how many secrets a plain search rules out those that a text lacks. That spares most errors the automaton.
	fewSecrets = 32
	// maxStates bounds the automaton to about 50 MB. If the secrets need more, the whole text is hidden.
	maxStates = 1 << 20

	ellipsis = "..."
	// maxCutEscape is how many bytes of an escape may remain before the ellipsis of a truncated text.
	maxCutEscape = 10
)

// OccurIn reports whether text quotes one of the secrets.
func (s Secrets) OccurIn(text string) bool { return s.hide(text, Marker) != text }

// hide replaces each span of text that is a secret in some spelling. It takes time linear in the text and the secrets.
func (s Secrets) hide(text, with string) string {
	if len(s) == 0 || text == "" {
		return text
	}
	forms := formsOf(text)
	patterns := s.patternsFor(forms)
	if len(patterns) == 0 {
		return text
	}
	longest := 0
	for _, f := range forms {
		longest = max(longest, len(f.text))
	}
	a := newAutomaton(patterns, longest)
	if a == nil {
		return with
	}
	for _, f := range slices.Backward(forms) {
		a.search(f)
		if f.source != nil {
			f.markSource()
		}
	}
	return forms[0].replaceMarked(with)
}

// pattern is a secret as it is searched for.
type pattern struct {
	text   string
	quotes int32 // the bytes at each end that are not hidden
	state  int32 // how far newAutomaton has come
}

func (s Secrets) patternsFor(forms []*form) (patterns []pattern) {
	for _, secret := range s {
		hasStart := func(f *form) bool { return strings.Contains(f.text, secret[:min(len(secret), minSecret)]) }
		switch {
		case secret == "", len(s) <= fewSecrets && !slices.ContainsFunc(forms, hasStart):
		case len(secret) >= minSecret:
			patterns = append(patterns, pattern{text: secret})
		default:
			for _, quote := range quotes {
				patterns = append(patterns, pattern{text: string(quote) + secret + string(quote), quotes: 1})
			}
		}
	}
	return patterns
}

// automaton finds many patterns in one pass (Aho-Corasick). Each state stands for the start of a pattern, and state 0 for none.
type automaton struct {
	states []state
	edges  map[int32]int32 // see edge
}

type state struct {
	length   int32
	fallback int32 // the state for the longest end of this one
	// match and quotes describe the longest whole pattern with which the state ends. match is its length, or 0.
	match, quotes int32
}

func edge(from int32, c byte) int32 { return from<<8 | int32(c) }

// newAutomaton returns the automaton for texts of up to longest bytes, or nil if it is too large. It uses up patterns.
func newAutomaton(patterns []pattern, longest int) *automaton {
	a := &automaton{states: make([]state, 1), edges: map[int32]int32{}}
	// All patterns advance together, so that each fallback is complete before a longer state needs it.
	for n := 0; n < longest && len(patterns) > 0; n++ {
		for i := range patterns {
			p := &patterns[i]
			p.state = a.add(p.state, p.text[n])
			if len(a.states) > maxStates {
				return nil
			}
			if len(p.text) == n+1 {
				s := &a.states[p.state]
				s.match = s.length
				s.quotes = p.quotes
			}
		}
		patterns = slices.DeleteFunc(patterns, func(p pattern) bool { return len(p.text) == n+1 })
	}
	return a
}

// add returns the state that is one byte longer than from, and creates it if needed.
func (a *automaton) add(from int32, c byte) int32 {
	if to := a.edges[edge(from, c)]; to != 0 {
		return to
	}
	var fallback int32
	if from != 0 {
		fallback = a.next(a.states[from].fallback, c)
	}
	s := a.states[fallback]
	s.length = a.states[from].length + 1
	s.fallback = fallback
	to := int32(len(a.states))
	a.states = append(a.states, s)
	a.edges[edge(from, c)] = to
	return to
}

func (a *automaton) next(from int32, c byte) int32 {
	for {
		if to := a.edges[edge(from, c)]; to != 0 || from == 0 {
			return to
		}
		from = a.states[from].fallback
	}
}

// search marks the patterns in f, and those whose end the text has cut off.
func (a *automaton) search(f *form) {
	var at int32
	for i := range len(f.text) {
		at = a.next(at, f.text[i])
		s := a.states[at]
		end := int32(i + 1)
		if s.match > 0 {
			f.mark(end-s.match+s.quotes, end-s.quotes)
		}
		if s.length > s.match && (s.length >= truncatedQuote || s.length >= minSecret && isCutOff(f.text[end:])) {
			f.mark(end-s.length, end)
		}
	}
}

// isCutOff reports whether rest starts with an ellipsis, perhaps after a closing quote or a part of an escape.
func isCutOff(rest string) bool {
	at := strings.Index(rest[:min(len(rest), maxCutEscape+len(ellipsis))], ellipsis)
	return at == 0 || at > 0 && !isNameByte(rest[0])
}
