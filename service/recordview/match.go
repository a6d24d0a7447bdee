package recordview

import (
	"math"
	"slices"
	"strings"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

// Matcher compiles filters by content, so that they match only what Show displays. fields are written PATH=VALUE, and
// headers NAME=VALUE. It fails if one is invalid or masked. Without any filter it returns nil, which matches every record.
func (v Viewer) Matcher(fields, headers []string, payload string) (*contentfilter.Matcher, error) {
	f := contentfilter.Filter{Fields: fields, Headers: headers, Payload: payload}
	return contentfilter.New(f, maskedDisplay{v.Mask}, v.Schemas)
}

// MaskFilter hides the values in a filter by content that may be masked, for the record of an action.
func (v Viewer) MaskFilter(f contentfilter.Filter) contentfilter.Filter {
	m := v.Mask
	f.Fields = maskTerms(f.Fields, func(path, value string) bool {
		names := append(strings.Split(path, "."), strings.ReplaceAll(path, `\`, ""))
		return slices.ContainsFunc(names, m.Matches) || m.OccursIn(value)
	})
	f.Headers = maskTerms(f.Headers, func(name, value string) bool { return MasksHeader(m, name, value) })
	f.Payload = m.RedactSearch(f.Payload)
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

// maskedDisplay implements contentfilter.Display. Its mask may be nil.
type maskedDisplay struct{ mask *mask.Mask }

func (d maskedDisplay) Withholds(value []byte) bool { return d.mask.WithholdsValue(value) != "" }

func (d maskedDisplay) Masked(doc []byte, bytesFields map[string][][]byte) []byte {
	if d.mask == nil {
		return doc
	}
	return d.mask.ForValue(bytesFields).InPlace(doc)
}

func (d maskedDisplay) MasksHeader(rec *delay.Record, n int) bool {
	return masksHeaderAt(d.mask, rec, n)
}

func (maskedDisplay) Compact(value []byte) (shown string, ok bool) {
	if !mask.LooksLikeJSON(value) {
		return "", false
	}
	var none *mask.Mask
	shown, _, ok = none.JSON(value, math.MaxInt, "")
	return shown, ok
}

func (maskedDisplay) Escaped(text string) string { return escape(text) }

func (maskedDisplay) IsText(value []byte) bool { return mask.IsText(value) }
