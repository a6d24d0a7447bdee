// Package edit applies a user's edit to the value and headers of a dead letter before its replay. It produces the bytes to send
// and a masked list of the differences. It keeps no state.
//
// The user edits JSON in which sensitive values are shown as "***". Every value that the user leaves unchanged, masked or not,
// is copied from the original record.
package edit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
	"delay-scheduler/service/recordview/schemaregistry"
)

// Stars is the text that users see in place of a masked value.
const Stars = "***"

// ErrUnavailable means that an edit failed only because the Schema Registry was unavailable, so a retry may succeed.
var ErrUnavailable = schemaregistry.ErrUnavailable

// Refusal is the error for an invalid edit, which a retry cannot fix. Its text never contains masked values.
type Refusal string

// Error implements error.
func (r Refusal) Error() string { return string(r) }

func refuse(format string, args ...any) error { return Refusal(fmt.Sprintf(format, args...)) }

// Editor checks and encodes edits. Both fields may be nil.
type Editor struct {
	Mask    *mask.Mask
	Schemas *schemaregistry.Client
}

// Change is an edit of a record as an operator or a precheck command submitted it, before validation.
type Change struct {
	Text   *string // the new value: JSON if the old one is JSON or has a schema
	Bytes  []byte  // an alternative to Text: the new value as raw bytes, sent without any check
	Set    map[string]string
	Remove []string
	// Unmasked is set if the edit comes from the user's precheck command, which has seen the record without masking.
	Unmasked bool
}

// Prepare validates a change against a record's value and headers. It returns the patch that applies the change, and the list of
// differences. That list is empty if the change has no effect.
func (e Editor) Prepare(ctx context.Context, value []byte, headers []delay.Header, c *Change) (*Patch, []Difference, error) {
	p := &Patch{}
	ofHeaders, err := e.editHeaders(headers, c, p)
	if err != nil {
		return nil, nil, err
	}
	var all []Difference
	switch {
	case c.Text != nil:
		value, all, err = e.editValue(ctx, value, headers, c, p)
	case c.Bytes != nil && (value == nil || !bytes.Equal(value, c.Bytes)):
		all = []Difference{{Field: valueField, Change: Changed, Before: size(value), After: size(c.Bytes)}}
		value = c.Bytes
	}
	if err != nil {
		return nil, nil, err
	}
	if len(all) > 0 {
		p.Value = &value
	}
	return p, append(all, ofHeaders...), nil
}

func size(value []byte) string { return fmt.Sprintf("(%d bytes)", len(value)) }

// content is a record value in the form in which it is edited: JSON or plain text.
type content struct {
	data   []byte
	json   bool
	schema *schemaregistry.Decoded // nil if the value has no schema id
	mask   *mask.Mask              // the editor's mask, which also hides this value's opaque bytes fields
}

// read decodes a value, and fails if it cannot be edited.
func (e Editor) read(ctx context.Context, value []byte, headers []delay.Header, unmasked bool) (content, error) {
	c := content{data: value, mask: e.Mask, schema: e.Schemas.Decode(ctx, schemaregistry.Value, value, headers)}
	switch {
	case value == nil:
		return c, refuse("the value is null, so only the headers can be edited")
	case c.schema != nil && c.schema.Err != nil:
		return c, schemaError(ctx, fmt.Errorf("the value cannot be edited without its schema: %w", c.schema.Err))
	case c.schema != nil && c.schema.Unread != "":
		return c, refuse("the value cannot be edited, because that would lose the %s", c.schema.Unread)
	case c.schema != nil:
		c.data = c.schema.JSON
		c.json = true
		c.mask = e.Mask.ForValue(c.schema.Bytes)
	case !mask.IsText(value):
		return c, refuse("the value is binary and has no schema id, so it cannot be edited as text")
	case mask.LooksLikeJSON(value):
		_, _, c.json = e.Mask.JSON(value, 0, "")
	}
	if why := e.Mask.WithholdsValue(c.data); why != "" && !unmasked {
		return c, refuse("the value cannot be edited, because dead_letters.mask withholds it: %s", why)
	}
	return c, nil
}

// schemaError converts an error from decoding or encoding to a Refusal, which marks the edit as invalid. It returns err
// unchanged if a retry may succeed: when ctx has ended or the Schema Registry is unavailable.
func schemaError(ctx context.Context, err error) error {
	if ctx.Err() != nil || errors.Is(err, ErrUnavailable) {
		return err
	}
	return Refusal(err.Error())
}

func (e Editor) editValue(ctx context.Context, value []byte, headers []delay.Header, c *Change, patch *Patch) ([]byte, []Difference, error) {
	text := *c.Text
	if c.Unmasked && value != nil && text == string(value) {
		return nil, nil, nil
	}
	old, err := e.read(ctx, value, headers, c.Unmasked)
	switch {
	case err != nil:
		return nil, nil, err
	case !utf8.ValidString(text):
		return nil, nil, refuse("the edited value is not valid UTF-8")
	case old.json:
		return e.editJSON(ctx, value, headers, old, c, patch)
	case e.Mask == nil:
		return append([]byte{}, text...), compareLines(string(value), text), nil
	case addsStars(string(value), text):
		return nil, nil, errStars(valueField)
	case text == string(value):
		return nil, nil, nil
	}
	return append([]byte{}, text...), []Difference{{Field: valueField, Change: Changed, Before: Stars, After: Stars}}, nil
}

func (e Editor) editJSON(ctx context.Context, value []byte, headers []delay.Header, old content, c *Change, patch *Patch) ([]byte, []Difference, error) {
	var p parser
	var from source
	var err error
	if from.real, err = p.parse(old.data); err == nil {
		from.shown, err = p.parse(old.masked(old.data))
	}
	if err != nil {
		return nil, nil, refuse("the value cannot be edited: %v", err)
	}
	edited, err := p.parse([]byte(*c.Text))
	if err != nil {
		return nil, nil, refuse("the edited value: %v", err)
	}
	if c.Unmasked { // An operator means each digit, and sees the differences before the edit is sent.
		restored, err := restoreDigits(valueField, from.real, edited)
		if err != nil {
			return nil, nil, err
		}
		if restored != nil {
			patch.RestoredDigits = true
			edited, _ = p.parse(restored) // cannot fail: only numbers have changed
		}
	}
	m := merger{unmasked: c.Unmasked}
	if err := m.value(valueField, from, edited); err != nil || m.untouched(from, edited) {
		return nil, nil, err
	}
	encoded := m.out
	sent := content{data: m.out, mask: e.Mask}
	if old.schema != nil {
		if encoded, err = e.Schemas.Encode(ctx, schemaregistry.Value, value, headers, m.out); err != nil {
			err = schemaError(ctx, err)
			// Hide the error if it might quote a masked value. Avro and Protobuf errors normally quote only what the operator typed,
			// because the masked values already fit the schema. The exceptions are an edit by a precheck command, and a Protobuf Any
			// whose type was changed. JSON Schema errors are always suspect, because the original was never validated.
			if c.Unmasked || old.schema.Format == "json" || bytes.Contains(old.data, []byte(`"@type":`)) {
				err = e.withhold(ctx, err, value, headers, old.masked(edited.raw))
			}
			return nil, nil, err
		}
		// Decode the result again, so that the differences show what a consumer will read, including the schema's
		// default values.
		if sent, err = e.read(ctx, encoded, headers, true); err != nil {
			return nil, nil, err
		}
	}
	shown, err := p.parse(sent.masked(sent.data))
	if err != nil {
		return nil, nil, refuse("the edited value: %v", err)
	}
	var d differ
	d.compare(valueField, from.shown, shown)
	d.addMasked(m.replaced)
	return encoded, d, nil
}

// masked returns a JSON document with its sensitive values replaced by "***", as users see it.
func (c content) masked(doc []byte) []byte {
	switch {
	case c.mask == nil:
		return doc
	case c.mask.WithholdsValue(doc) != "":
		return []byte(`"` + Stars + `"`)
	}
	text, _, _ := c.mask.JSON(doc, math.MaxInt, "")
	return []byte(text)
}

// withhold replaces a schema error with a generic one, because the error's text may quote masked values. As a test, it encodes the
// edited value with those values hidden. If that gives the same error text, the text is safe, and withhold returns err.
func (e Editor) withhold(ctx context.Context, err error, value []byte, headers []delay.Header, maskedEdit []byte) error {
	if _, refused := errors.AsType[Refusal](err); !refused || e.Mask == nil {
		return err
	}
	if _, other := e.Schemas.Encode(ctx, schemaregistry.Value, value, headers, maskedEdit); other != nil && other.Error() == err.Error() {
		return err
	}
	return refuse("the edited value does not fit its schema. The cause is withheld, because it may quote masked content: check the names and types of the fields")
}

// These limit the size of a Draft, so that the edit form still fits in an HTTP request when it is submitted. URL encoding can
// turn each byte into three.
const (
	maxDraft        = 128 << 10
	maxDraftHeaders = 100
)

// Draft holds the masked value and headers of a record, for a user to edit.
type Draft struct {
	Text    string // the masked value, indented if it is JSON
	Format  string // text, json, or the kind of schema: avro, protobuf or json schema
	Locked  string // why the value cannot be edited; Text is then empty
	Headers []Header
}

// Draft returns the parts of a record that can be edited.
func (e Editor) Draft(ctx context.Context, value []byte, headers []delay.Header) Draft {
	var d Draft
	for _, h := range headers {
		name := string(h.Key)
		if len(d.Headers) < maxDraftHeaders && checkName(name) == nil && !slices.ContainsFunc(d.Headers, func(h Header) bool { return h.Name == name }) {
			shown, _ := e.showHeader(headers, name)
			d.Headers = append(d.Headers, shown)
		}
	}
	c, err := e.read(ctx, value, headers, false)
	if err != nil {
		d.Locked = err.Error()
		return d
	}
	d.Text = string(c.data)
	d.Format = "text"
	if c.json {
		d.Text, _, _ = c.mask.JSON(c.data, maxDraft, "\n")
		d.Format = "json"
	}
	if c.schema != nil {
		d.Format = c.schema.Format
		if d.Format == "json" {
			d.Format = "json schema"
		}
	}
	if len(d.Text) > maxDraft {
		d.Text = ""
		d.Locked = fmt.Sprintf("the value is larger than %d KiB as text: edit it with scheduler dlq replay --precheck", maxDraft>>10)
	}
	return d
}

// Decoded decodes a record value with its schema, and returns the JSON unmasked. It returns nil if the value has no
// schema id or cannot be decoded in full.
func (e Editor) Decoded(ctx context.Context, value []byte, headers []delay.Header) []byte {
	if d := e.Schemas.Decode(ctx, schemaregistry.Value, value, headers); d != nil && d.Unread == "" {
		return d.JSON
	}
	return nil
}
