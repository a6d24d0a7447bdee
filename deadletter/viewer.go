package deadletter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"

	"delay-scheduler/deadletter/internal/display"
	"delay-scheduler/deadletter/internal/mask"
	"delay-scheduler/delay"
	"delay-scheduler/internal/schemaregistry"
)

// Viewer decodes, masks and formats records for every command, API and page. The zero value has neither a mask nor a
// Schema Registry.
type Viewer struct {
	Mask    *Mask
	Schemas *schemaregistry.Client
}

// Show formats the key, value and headers of a record.
func (v Viewer) Show(ctx context.Context, rec *delay.Record) (key, value Shown, headers []Shown) {
	k, val, fields := display.Record(v.Mask.rules(), rec)
	headers = make([]Shown, len(fields))
	for n, h := range fields {
		if headers[n] = shownOf(h); holdsName(h.Name) {
			headers[n] = withKeyText(headers[n], rec.Headers[n].Value)
		}
	}
	value = shownOf(val) // With a mask, a value that is not JSON is withheld, and stays so unless it is decoded.
	if d := v.Schemas.Decode(ctx, schemaregistry.Value, rec.Value, rec.Headers); d != nil {
		if d.Err == nil {
			value = shownOf(display.Decoded(v.Mask.rules(), d.JSON, len(rec.Value), v.Mask.rules().WithholdsValue(d.JSON)))
		}
		value.describe(d)
	}
	return v.showKey(ctx, withKeyText(shownOf(k), rec.Key), rec), value, headers
}

// showKey is given the key as it is shown without a schema.
func (v Viewer) showKey(ctx context.Context, raw Shown, rec *delay.Record) Shown {
	d, key := v.Schemas.Decode(ctx, schemaregistry.Key, rec.Key, rec.Headers), raw
	switch {
	case d == nil:
		return raw
	case d.Err == nil:
		key = shownOf(display.Decoded(v.Mask.rules(), d.JSON, len(rec.Key), ""))
		if v.Mask == nil { // The bytes may hold more than the mask has seen.
			key = withKeyText(key, rec.Key)
		}
	case !d.InHeader && mask.MayBeID(rec.Key) && lacksSchema(d, rec.Key):
		return raw
	case v.Mask != nil && (v.Mask.hidesBareKey(rec) || !d.InHeader && v.Schemas != nil):
		key = Shown{Form: FormHex, Size: len(rec.Key), Masked: true, Withheld: mask.WhyFramed}
	}
	key.describe(d)
	return key
}

// lacksSchema reports whether a long or a UUID only happens to start like a schema id.
func lacksSchema(d *schemaregistry.Decoded, key []byte) bool {
	const long = 8
	return errors.Is(d.Err, schemaregistry.ErrNotConfigured) || errors.Is(d.Err, schemaregistry.ErrUnknownSchema) || d.Format != "" && len(key) == long
}

func (s *Shown) describe(d *schemaregistry.Decoded) {
	s.SchemaID, s.SchemaGUID, s.SchemaFormat, s.SchemaName = d.ID, d.GUID, d.Format, d.Name
	if d.Err != nil {
		s.Undecoded = d.Err.Error()
	}
}

// Key formats a key for a listing. text is the decoded and masked key on one line, or "" if it has no schema or is long.
// hidden reports that the key's bytes must not be shown.
func (v Viewer) Key(ctx context.Context, key []byte, headers []delay.Header) (text string, hidden bool) {
	rec := &delay.Record{Key: key, Headers: headers}
	if !schemaregistry.HasID(schemaregistry.Key, key, headers) {
		return "", false
	}
	s := v.showKey(ctx, Shown{}, rec)
	var line bytes.Buffer
	if s.Form == FormJSON && json.Compact(&line, []byte(s.Text)) == nil && line.Len() <= MaxKey {
		text = line.String()
	}
	return text, s.Masked || v.Mask != nil && s.Form == FormJSON
}

// MatchesKey reports whether a record's key decodes to want, a JSON object, array or string. No other want costs a
// request to the registry. The masked key is compared, so that guessing cannot reveal a masked field.
func (v Viewer) MatchesKey(ctx context.Context, rec *delay.Record, want []byte) (bool, error) {
	if v.Schemas == nil || !mask.LooksLikeJSON(want) || !json.Valid(want) {
		return false, nil
	}
	d := v.Schemas.Decode(ctx, schemaregistry.Key, rec.Key, rec.Headers)
	if d == nil {
		return false, nil
	}
	if d.Err != nil {
		if errors.Is(d.Err, schemaregistry.ErrUnavailable) {
			return false, d.Err
		}
		return false, nil
	}
	// A masked key matches nothing: otherwise "***" would select the keys of other entities too.
	_, masked, _ := v.Mask.rules().JSON(d.JSON, math.MaxInt, "")
	return !masked && schemaregistry.Equal(d.JSON, want), nil
}

// decodeKey adds the decoded key to an incident that is about to be shown. An incident has no headers, so it finds only
// an id in a prefix.
func (v Viewer) decodeKey(ctx context.Context, i *Incident) {
	if v.Schemas == nil {
		return
	}
	var hidden bool
	if i.KeyJSON, hidden = v.Key(ctx, i.Key, nil); hidden {
		i.Key = []byte(mask.Hidden)
	}
}

// detail builds the detail view of a dead letter.
func (v Viewer) detail(ctx context.Context, i Incident, rec *delay.Record) DetailView {
	v.Mask.applyToStored(&i)
	var hidden bool
	if i.KeyJSON, hidden = v.Key(ctx, rec.Key, rec.Headers); hidden {
		i.Key = []byte(mask.Hidden)
	}
	e := DetailView{Incident: i}
	e.Key, e.Value, e.Headers = v.Show(ctx, rec)
	return e
}

// hidesBareKey reports whether the mask hides a key whose schema id is in a header. The bytes alone look like a binary id.
func (m *Mask) hidesBareKey(rec *delay.Record) bool {
	return m != nil && rec.Key != nil && delay.Find(rec.Headers, schemaregistry.Key.Header()) != nil &&
		!(mask.LooksLikeJSON(rec.Key) && json.Valid(rec.Key))
}

// applyToRead masks an incident that was just read from rec. It never asks the registry.
func (m *Mask) applyToRead(i *Incident, rec *delay.Record) {
	if m.hidesBareKey(rec) {
		i.Key = []byte(mask.Hidden)
	}
	m.Apply(i)
}
