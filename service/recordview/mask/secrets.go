package mask

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"strings"

	"delay-scheduler/delay"
)

// Secrets are the values of one record that its error must not quote: those of its credential headers, and of the masked fields
// of its key, its value and its JSON headers. Each is there in all its forms (see formsOf).
type Secrets []string

// SecretsOf returns the secrets of a record.
func (m *Mask) SecretsOf(rec *delay.Record) Secrets {
	var s Secrets
	for _, h := range rec.Headers {
		isCredential := kindOf(h.Key) != ordinaryName
		if isCredential && len(h.Value) > 0 {
			s = append(s, string(h.Value))
		}
		// A library quotes a token without its scheme.
		if bytes.IndexByte(h.Value, ' ') > 0 && (isCredential || m.Matches(string(h.Key))) {
			if n := len(scheme.Find(h.Value)); n > 0 && n < len(h.Value) {
				s = append(s, string(h.Value[n:]))
			}
		}
		switch {
		case !LooksLikeJSON(h.Value):
		case IsError(string(h.Key)): // What follows the name of a credential here is often the cause, as in "token": "expired".
			s = s.appendFields(h.Value, m.Matches, 0)
		case m.HidesHeader(string(h.Key)):
			s, _ = appendScalars(s, h.Value)
		default:
			s = s.appendFields(h.Value, m.HidesHeader, 0)
		}
	}
	if m != nil {
		s = s.appendFields(rec.Key, m.Matches, 0)
		s = s.appendFields(rec.Value, m.Matches, 0)
	}
	return s.complete()
}

// complete adds the other forms of each secret. A refusal quotes one that is not plain text in hexadecimal.
func (s Secrets) complete() Secrets {
	for _, secret := range s {
		for _, f := range formsOf(secret)[1:] {
			s = append(s, f.text)
		}
		if strings.ContainsFunc(secret, func(c rune) bool { return c < ' ' || c > '~' }) {
			s = append(s, "0x"+hex.EncodeToString([]byte(secret)))
		}
	}
	return s
}

// appendFields appends the strings and numbers in the masked fields of a document. It decodes only those fields, which is
// faster, and also works for the invalid JSON that dead letters often have.
func (s Secrets) appendFields(doc []byte, isMasked func(name string) bool, depth int) Secrets {
	if isFramed(doc) {
		doc = doc[frameSize:]
	}
	for {
		var literal []byte
		literal, doc = nextString(doc)
		if literal == nil {
			return s
		}
		value, isName := bytes.CutPrefix(bytes.TrimLeft(doc, blanks+lineEnds), []byte(":"))
		switch {
		case isName && isMasked(unquote(literal)):
			s, doc = appendScalars(s, value)
		case depth < maxStringDepth && bytes.Contains(literal, []byte(`\"`)):
			s = s.appendFields([]byte(unquote(literal)), isMasked, depth+1)
		}
	}
}

// nextString returns the first JSON string in doc with its quotes, or nil, and what follows it.
func nextString(doc []byte) (literal, rest []byte) {
	open := bytes.IndexByte(doc, '"')
	for i := open + 1; open >= 0 && i < len(doc); i++ {
		switch doc[i] {
		case '\\':
			i++
		case '"':
			return doc[open : i+1], doc[i+1:]
		}
	}
	return nil, nil
}

func unquote(literal []byte) string {
	if !bytes.Contains(literal, []byte(`\`)) {
		return string(literal[1 : len(literal)-1])
	}
	var text string
	_ = json.Unmarshal(literal, &text) // An invalid string counts as empty.
	return text
}

// appendScalars appends the strings and numbers of the JSON value at the start of doc, as far as it is valid. It returns the rest.
func appendScalars(s Secrets, doc []byte) (_ Secrets, rest []byte) {
	dec := json.NewDecoder(bytes.NewReader(doc))
	dec.UseNumber()
	for depth := 0; ; {
		token, err := dec.Token()
		rest = doc[dec.InputOffset():]
		switch token := token.(type) {
		case json.Delim:
			if token == '{' || token == '[' {
				depth++
			} else {
				depth--
			}
		case json.Number:
			s = append(s, string(token))
		case string:
			if isName := bytes.HasPrefix(bytes.TrimLeft(rest, blanks+lineEnds), []byte(":")); !isName && token != "" {
				s = append(s, token)
			}
		}
		if err != nil || depth == 0 {
			return s, rest
		}
	}
}
