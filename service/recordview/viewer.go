package recordview

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// Viewer decodes, masks and formats records for every command, API and page. The zero value has neither a mask nor a
// Schema Registry.
type Viewer struct {
	Mask    *mask.Mask
	Schemas *schemaregistry.Client
}

// Secrets returns what the error of a record must not quote, including the masked fields of a key or value with a schema.
func (v Viewer) Secrets(ctx context.Context, rec *delay.Record) mask.Secrets {
	decoded := *rec
	if v.Mask != nil {
		if d := v.Schemas.Decode(ctx, schemaregistry.Key, rec.Key, rec.Headers); d != nil && d.Err == nil {
			decoded.Key = d.JSON
		}
		if d := v.Schemas.Decode(ctx, schemaregistry.Value, rec.Value, rec.Headers); d != nil && d.Err == nil {
			decoded.Value = d.JSON
		}
	}
	return v.Mask.SecretsOf(&decoded)
}

// Show masks and formats a record without a Schema Registry.
func Show(m *mask.Mask, rec *delay.Record) (key, value Shown, headers []Shown) {
	return Viewer{Mask: m}.Show(context.Background(), rec)
}

// Show formats the key, value and headers of a record. Headers and JSON fields that match the mask are hidden at any
// depth. With a mask, a value that is not a JSON object or array is hidden entirely, unless its schema decodes it.
func (v Viewer) Show(ctx context.Context, rec *delay.Record) (key, value Shown, headers []Shown) {
	return v.ShowWith(ctx, rec, v.Secrets(ctx, rec))
}

// ShowWith is Show for a caller that already has the record's Secrets.
func (v Viewer) ShowWith(ctx context.Context, rec *delay.Record, secrets mask.Secrets) (key, value Shown, headers []Shown) {
	key, value, headers = formatRecord(v.Mask, rec, secrets)
	for n, h := range headers {
		if isRecordName(h.Name) {
			headers[n] = withKeyText(h, rec.Headers[n].Value)
		}
	}
	if d := v.Schemas.Decode(ctx, schemaregistry.Value, rec.Value, rec.Headers); d != nil {
		if d.Err == nil {
			value = formatDecoded(v.Mask.ForValue(d.Bytes), d.JSON, len(rec.Value), v.Mask.WithholdsValue(d.JSON))
		}
		value.describe(d)
	}
	return v.showKey(ctx, withKeyText(key, rec.Key), rec), value, headers
}

// showKey decodes a record's key with its schema, and formats it for display. If the key has no schema, it returns raw, the
// key formatted without decoding.
func (v Viewer) showKey(ctx context.Context, raw Shown, rec *delay.Record) Shown {
	d := v.Schemas.Decode(ctx, schemaregistry.Key, rec.Key, rec.Headers)
	key := raw
	switch {
	case d == nil:
		return raw
	case d.Err == nil:
		key = formatDecoded(v.Mask.ForKey(d.Bytes), d.JSON, len(rec.Key), "")
		if v.Mask == nil { // With a mask, omit the raw bytes: they may hold sensitive data that decoding left out.
			key = withKeyText(key, rec.Key)
		}
	case isPlainID(d, rec.Key):
		return raw
	case v.Mask != nil && (HidesBareKey(v.Mask, rec) || !d.InHeader && v.Schemas != nil):
		key = Shown{Form: FormHex, Size: len(rec.Key), Masked: true, Withheld: mask.WhyFramed}
	}
	key.describe(d)
	return key
}

// isPlainID reports whether a key that failed to decode is probably a plain binary long or UUID, whose first bytes only happen
// to look like a schema id.
func isPlainID(d *schemaregistry.Decoded, key []byte) bool {
	const long = 8
	if d.InHeader || !mask.MayBeID(key) {
		return false
	}
	return errors.Is(d.Err, schemaregistry.ErrNotConfigured) || errors.Is(d.Err, schemaregistry.ErrUnknownSchema) || d.Format != "" && len(key) == long
}

func (s *Shown) describe(d *schemaregistry.Decoded) {
	s.SchemaID = d.ID
	s.SchemaGUID = d.GUID
	s.SchemaFormat = d.Format
	s.SchemaName = d.Name
	s.Undecoded = d.Unread
	if d.Err != nil {
		s.Undecoded = d.Err.Error()
	}
}

// maxListedKey is as long as the part of a key that the incident store keeps.
const maxListedKey = 256

// Key decodes a record key with its schema, for a listing. text is the masked JSON on one line, or "" if the key has no schema
// or the JSON is longer than maxListedKey. hidden is true if the caller must not show the key's raw bytes.
func (v Viewer) Key(ctx context.Context, key []byte, headers []delay.Header) (text string, hidden bool) {
	rec := &delay.Record{Key: key, Headers: headers}
	if !schemaregistry.HasID(schemaregistry.Key, key, headers) {
		return "", false
	}
	s := v.showKey(ctx, Shown{}, rec)
	var line bytes.Buffer
	if s.Form == FormJSON && json.Compact(&line, []byte(s.Text)) == nil && line.Len() <= maxListedKey {
		text = line.String()
	}
	return text, s.Masked || v.Mask != nil && s.Form == FormJSON
}

var errMaskedKey = errors.New("dead_letters.mask hides a field of it")

// MatchesKey reports whether a record's key, decoded with its schema, equals the JSON in want. It calls the Schema Registry
// only if want is a JSON object, array or string. A key with a masked field never matches, so guesses cannot reveal the field.
//
// The error says why a key with a schema id could not be compared. It wraps schemaregistry.ErrUnavailable if the registry is unavailable.
func (v Viewer) MatchesKey(ctx context.Context, rec *delay.Record, want []byte) (bool, error) {
	if !mask.LooksLikeJSON(want) || !schemaregistry.HasID(schemaregistry.Key, rec.Key, rec.Headers) || !json.Valid(want) {
		return false, nil
	}
	d := v.Schemas.Decode(ctx, schemaregistry.Key, rec.Key, rec.Headers)
	switch {
	case d.Err != nil && isPlainID(d, rec.Key):
		return false, nil
	case d.Err != nil:
		return false, d.Err
	case d.Unread != "":
		return false, errors.New(d.Unread)
	}
	// Do not compare the masked JSON: a search for "***" would select all keys that differ only in the masked field.
	if _, masked, _ := v.Mask.ForKey(d.Bytes).JSON(d.JSON, math.MaxInt, ""); masked {
		return false, errMaskedKey
	}
	return schemaregistry.Equal(d.JSON, want), nil
}

// HidesBareKey reports whether the mask must hide a non-JSON key whose schema id is in a header, or whose framing is not
// Confluent's. Such a key looks like a plain binary id, but may encode sensitive fields.
func HidesBareKey(m *mask.Mask, rec *delay.Record) bool {
	if m == nil || rec.Key == nil || mask.LooksLikeJSON(rec.Key) && json.Valid(rec.Key) {
		return false
	}
	return delay.Find(rec.Headers, schemaregistry.Key.Header()) != nil || schemaregistry.IsForeign(schemaregistry.Key, rec.Key, rec.Headers)
}
