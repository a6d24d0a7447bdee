package precheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"unicode/utf8"

	"delay-scheduler/service/deadletter/internal/edit"
)

var (
	errNoVerdict = errors.New(`want {"ok":true}, {"ok":false,"reason":"..."} or {"edit":{...}}`)
	errNoEdit    = errors.New(`want "headers" as an object of strings, with null to remove one, and at most one of "value" (a string), "value_json" and "value_base64"`)
)

// input detects a precheck command that prints the record it was sent instead of an answer. It matches the record's field
// names, in double quotes or in Python's single quotes.
var input = regexp.MustCompile(`["'](position|key|value|key_base64|value_base64|value_json)["']\s*:`)

// Answer is the decision of the user's precheck command on one record. The zero Answer means that the record is sent unchanged.
type Answer struct {
	Rejected string // why the record is not sent
	Edit     *edit.Change
}

// parseAnswer parses one line of output from the user's precheck command, which approves, rejects or edits each record of a
// replay. An edit counts unless "ok" is false.
func parseAnswer(line []byte) (Answer, error) {
	var v struct {
		OK     *bool           `json:"ok"`
		Reason string          `json:"reason"`
		Edit   json.RawMessage `json:"edit"`
	}
	switch err := json.Unmarshal(line, &v); {
	case err != nil && bytes.Contains(line, []byte(`"edit"`)): // Do not quote an edit, which has record data.
		return Answer{}, fmt.Errorf("the precheck printed an edit that is not one line of JSON: %w", errNoVerdict)
	case (err != nil || v.OK == nil && v.Edit == nil) && input.Match(line): // Do not quote the line: it may hold record data in Base64, which cannot be masked.
		return Answer{}, fmt.Errorf("the precheck printed its input instead of an answer: %w", errNoVerdict)
	case err != nil, v.OK == nil && v.Edit == nil:
		return Answer{}, fmt.Errorf("the precheck printed %q: %w", oneLine(string(line)), errNoVerdict)
	case v.OK == nil, *v.OK && v.Edit != nil && string(v.Edit) != "null":
		change, err := parseEdit(v.Edit)
		if err != nil {
			return Answer{}, fmt.Errorf("the precheck printed an invalid edit: %w", err)
		}
		return Answer{Edit: change}, nil
	case *v.OK:
		return Answer{}, nil
	}
	if why := oneLine(v.Reason); why != "" {
		return Answer{Rejected: "precheck: " + why}, nil
	}
	return Answer{Rejected: "it did not pass the precheck"}, nil
}

func parseEdit(text []byte) (*edit.Change, error) {
	var v struct {
		Value   *string            `json:"value"`
		JSON    *json.RawMessage   `json:"value_json"`
		Bytes   []byte             `json:"value_base64"`
		Headers map[string]*string `json:"headers"`
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if !utf8.Valid(text) { // Decode would replace such bytes silently.
		return nil, errors.New("it is not UTF-8: print it in that encoding")
	}
	if d.Decode(&v) != nil {
		return nil, errNoEdit
	}
	// A null value is refused, because it could mean either no change or a tombstone.
	var given map[string]json.RawMessage
	_ = json.Unmarshal(text, &given) // cannot fail after Decode
	delete(given, "headers")
	if given == nil || len(given) > 1 || len(given) == 1 && v.Value == nil && v.JSON == nil && v.Bytes == nil {
		return nil, errNoEdit
	}
	c := &edit.Change{Text: v.Value, Bytes: v.Bytes, Set: map[string]string{}, Unmasked: true}
	if v.JSON != nil {
		c.Text = new(string(*v.JSON))
	}
	for name, value := range v.Headers {
		if value == nil {
			c.Remove = append(c.Remove, name)
		} else {
			c.Set[name] = *value
		}
	}
	return c, nil
}
