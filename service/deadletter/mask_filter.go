package deadletter

import (
	"math"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/display"
	"delay-scheduler/service/deadletter/internal/mask"
	"delay-scheduler/service/recordview/contentfilter"
)

// filter masks the filter of a replay, which may have run before the mask was configured, or with another one.
func (m *Mask) filter(f Filter) Filter {
	content := Viewer{Mask: m}.MaskFilter(f.content())
	f.Fields = content.Fields
	f.Headers = content.Headers
	f.Payload = content.Payload
	f.Text = m.searchText(f.Text)
	if f.Key != nil {
		f.Key = new(string(m.rules().Key([]byte(*f.Key), math.MaxInt)))
	}
	if len(f.Classes) > 0 && m.rules().HidesClass() {
		f.Classes = []string{mask.Stars}
	}
	return f
}

// MaskFilter hides the values in a filter by content that may be masked, for the record of an action.
func (v Viewer) MaskFilter(f contentfilter.Filter) contentfilter.Filter {
	m := v.Mask.rules()
	f.Fields = maskTerms(f.Fields, func(path, value string) bool {
		names := append(strings.Split(path, "."), strings.ReplaceAll(path, `\`, ""))
		return slices.ContainsFunc(names, m.Matches) || m.OccursIn(value)
	})
	f.Headers = maskTerms(f.Headers, func(name, value string) bool {
		return display.MasksHeader(m, &delay.Record{Headers: []delay.Header{{Key: []byte(name), Value: []byte(value)}}}, 0)
	})
	f.Payload = v.Mask.searchText(f.Payload)
	return f
}

// maskTerms replaces the VALUE of each NAME=VALUE that hides selects.
func maskTerms(terms []string, hides func(name, value string) bool) []string {
	terms = slices.Clone(terms)
	for i, term := range terms {
		if name, value, found := strings.Cut(term, "="); found && hides(strings.TrimSpace(name), value) {
			terms[i] = name + "=" + mask.Stars
		}
	}
	return terms
}

// searchText masks a text that was searched for. It names no field, so it may be the value of any masked one.
func (m *Mask) searchText(text string) string {
	if m != nil && text != "" {
		return mask.Stars
	}
	return m.rules().Redact(text)
}
