package deadletter

import (
	"bytes"
	"encoding/json"
	"unicode/utf8"

	"delay-scheduler/internal/base/notation"
)

// KeyText returns the record key as text that users can paste into a command or filter. If the key has MaxKey bytes, it may have
// been truncated, and the text ends in <cut>.
func (i Incident) KeyText() string {
	return notation.RecordKey{Bytes: i.Key, Cut: len(i.Key) >= MaxKey}.String()
}

// MarshalJSON encodes the incident with an extra field, key_text. That field is a readable form of the field key,
// which is in base64.
func (i Incident) MarshalJSON() ([]byte, error) {
	type fields Incident
	return marshal(struct {
		fields

		KeyText string `json:"key_text"`
	}{fields(i), i.KeyText()})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (i *Incident) UnmarshalJSON(data []byte) error {
	type fields Incident
	return json.Unmarshal(data, (*fields)(i))
}

// KeyText returns the printed form of the key that the filter selects, or "" if it selects any key.
func (f *Filter) KeyText() string {
	switch {
	case f.Key == nil:
		return ""
	case f.NullKey:
		return notation.NullKey
	}
	return notation.FormatKey([]byte(*f.Key))
}

// MarshalJSON encodes the filter. A key that a plain JSON string cannot represent is written as Filter.KeyText prints it. That
// applies to a null key, to invalid UTF-8, and to a key that itself looks like a printed form such as <null>.
func (f Filter) MarshalJSON() ([]byte, error) {
	type fields Filter
	if f.Key != nil && (f.NullKey || !utf8.ValidString(*f.Key) || !notation.IsLiteralKey(*f.Key)) {
		f.Key = new(f.KeyText())
	}
	return marshal(fields(f))
}

// UnmarshalJSON reads what MarshalJSON writes.
func (f *Filter) UnmarshalJSON(data []byte) error {
	type fields Filter
	var read fields
	if err := json.Unmarshal(data, &read); err != nil {
		return err
	}
	*f = Filter(read)
	if f.Key != nil {
		key := notation.ParseKey(*f.Key)
		f.Key = new(string(key.Bytes))
		f.NullKey = key.Bytes == nil
	}
	return nil
}

// marshal is json.Marshal without the escaping of < and >, which is left to the caller's encoder.
func marshal(v any) ([]byte, error) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	err := e.Encode(v)
	return b.Bytes(), err
}

// matchKey reports whether a record's key equals the filter's key. A filter key of exactly MaxKey bytes also matches longer keys
// that begin with it, because users see only the first MaxKey bytes of a key in an incident.
func (f *Filter) matchKey(key []byte) bool {
	switch {
	case f.Key == nil:
		return true
	case f.NullKey || key == nil:
		return f.NullKey && key == nil
	case len(*f.Key) == MaxKey:
		key = key[:min(len(key), MaxKey)]
	}
	return string(key) == *f.Key
}
