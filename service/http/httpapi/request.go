package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"unicode/utf8"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/textfile"
)

// NoQuery refuses a request that has query parameters.
func NoQuery(r *http.Request) error { return ParseQuery(r.URL.RawQuery).End() }

// Position parses a record's position from the path values topic, partition and offset. It refuses query parameters.
func Position(r *http.Request) (delay.Position, error) {
	p, err := delay.ParsePosition(r.PathValue("topic") + "/" + r.PathValue("partition") + "/" + r.PathValue("offset"))
	if err != nil {
		return p, Invalid(err)
	}
	return p, NoQuery(r)
}

// ReadBody decodes a request's JSON body. It rejects query parameters, unknown fields, null values and missing
// required fields. Ignoring such a mistake could make a filter select more records than intended.
func ReadBody(r *http.Request, into any, required ...string) error {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return Invalid(fmt.Errorf("the body: %w", err))
	}
	body = textfile.Decode(body)
	if !utf8.Valid(body) { // The decoder would put U+FFFD in place of each such byte.
		return Invalid(errors.New("the body: it is not UTF-8: save or send it in that encoding"))
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	err = d.Decode(into)
	if err == nil {
		if _, more := d.Token(); !errors.Is(more, io.EOF) {
			err = errors.New("unexpected data after the JSON object")
		}
	}
	if err != nil {
		return Invalid(fmt.Errorf("the body: %s", strings.TrimPrefix(err.Error(), "json: ")))
	}
	var there map[string]json.RawMessage
	_ = json.Unmarshal(body, &there) // This cannot fail: the body was decoded above.
	var wrong []error
	for _, name := range required {
		if there[name] == nil {
			wrong = append(wrong, fmt.Errorf("%s: is missing", name))
		}
	}
	if hasNull(body) {
		wrong = append(wrong, errors.New("the body: null is not allowed: omit the field instead"))
	}
	if len(wrong) > 0 {
		return Invalid(errors.Join(wrong...))
	}
	return NoQuery(r)
}

func hasNull(text []byte) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	for {
		t, err := d.Token()
		if t == nil || err != nil {
			return err == nil
		}
	}
}
