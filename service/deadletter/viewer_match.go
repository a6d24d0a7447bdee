package deadletter

import (
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/display"
	"delay-scheduler/service/deadletter/internal/mask"
	"delay-scheduler/service/recordview/contentfilter"
)

// Matcher compiles filters by content, so that they match only what Show displays. fields are written PATH=VALUE, and
// headers NAME=VALUE. It fails if one is invalid or masked. Without any filter it returns nil, which matches every record.
func (v Viewer) Matcher(fields, headers []string, payload string) (*contentfilter.Matcher, error) {
	f := contentfilter.Filter{Fields: fields, Headers: headers, Payload: payload}
	return contentfilter.New(f, maskedDisplay{v.Mask.rules()}, v.Schemas)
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
	return display.MasksHeader(d.mask, rec, n)
}

func (maskedDisplay) Compact(value []byte) (shown string, ok bool) {
	if !mask.LooksLikeJSON(value) {
		return "", false
	}
	var none *mask.Mask
	shown, _, ok = none.JSON(value, math.MaxInt, "")
	return shown, ok
}

func (maskedDisplay) Escaped(text string) string { return display.Escape(text) }

func (maskedDisplay) IsText(value []byte) bool { return mask.IsText(value) }
