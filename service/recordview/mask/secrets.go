package mask

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/delay"
)

// Secrets are the values of one record that its error must not quote, longest first: those of its credential headers, and of the
// masked fields of its key and value.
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
	}
	if m != nil {
		s = m.appendFields(s, rec.Key, 0)
		s = m.appendFields(s, rec.Value, 0)
	}
	return s.complete()
}

// complete sorts the secrets, and adds the other forms in which an error quotes those that are not plain text: in hexadecimal,
// as a refusal does, with backslashes, and on one line.
func (s Secrets) complete() Secrets {
	needsEscape := func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }
	for _, v := range s {
		if strings.ContainsFunc(v, needsEscape) {
			quoted := strconv.Quote(v)
			s = append(s, "0x"+hex.EncodeToString([]byte(v)), quoted[1:len(quoted)-1], lineJoiner.Replace(v))
		}
	}
	slices.SortFunc(s, func(a, b string) int { return cmp.Or(cmp.Compare(len(b), len(a)), cmp.Compare(a, b)) })
	return slices.Compact(s)
}

// appendFields appends the strings and numbers in the masked fields of a document. It decodes only those fields, which is
// faster, and also works for the invalid JSON that dead letters often have.
func (m *Mask) appendFields(s Secrets, doc []byte, depth int) Secrets {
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
		case isName && m.Matches(unquote(literal)):
			s, doc = appendScalars(s, value)
		case depth < maxStringDepth && bytes.Contains(literal, []byte(`\"`)):
			s = m.appendFields(s, []byte(unquote(literal)), depth+1)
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

// maxSearch bounds the bytes that are compared for one text. With more secrets, the whole text is hidden.
const maxSearch = 256 << 20

// OccurIn reports whether text quotes one of the secrets.
func (s Secrets) OccurIn(text string) bool { return s.hide(text, Marker) != text }

func (s Secrets) hide(text, with string) string {
	if int64(len(s))*int64(len(text)) > maxSearch {
		return with
	}
	for _, secret := range s {
		if len(secret) >= minSecret {
			text = withoutSecret(text, secret, with)
			continue
		}
		for _, quote := range []string{`"`, `'`} {
			text = strings.ReplaceAll(text, quote+secret+quote, quote+with+quote)
		}
	}
	return text
}

const ellipsis = "..."

// withoutSecret also hides a secret whose end the text has cut off.
func withoutSecret(text, secret, with string) string {
	var b strings.Builder
	for {
		at := strings.Index(text, secret[:minSecret])
		if at < 0 {
			return b.String() + text
		}
		b.WriteString(text[:at])
		text = text[at:]
		n := minSecret
		for n < min(len(text), len(secret)) && text[n] == secret[n] {
			n++
		}
		if n >= min(len(secret), truncatedQuote) || strings.Contains(text[n-1:min(len(text), n+len(ellipsis))], ellipsis) {
			b.WriteString(with)
			text = text[n:]
		} else {
			b.WriteByte(text[0])
			text = text[1:]
		}
	}
}
