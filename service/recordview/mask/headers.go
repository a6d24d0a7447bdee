package mask

import (
	"bytes"
	"regexp"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// Stars replaces a hidden text.
const Stars = "***"

var errorHeaders = delay.ErrorHeaders()

// copies maps a header to those whose value it repeats.
var copies = map[string][]string{
	delay.HeaderDelayCancel:  {delay.HeaderDelayName},
	delay.HeaderDLQName:      {delay.HeaderDelayName},
	delay.HeaderDLQCancel:    {delay.HeaderDelayName, delay.HeaderDelayCancel},
	delay.HeaderDLQExpiresAt: {delay.HeaderDelayExpiresAt},
}

// fieldNames are common names of JSON fields that also occur in other frameworks' error headers.
var fieldNames = []string{"name", "message", "reason", "key", "trace"}

// errorPartsOf returns the parts of an error that a pattern hides in every record, whichever header they came from. A pattern
// such as *name* hides none: it matches some framework's error header only by accident.
func errorPartsOf(pattern string) (parts delay.ErrorParts) {
	matches := func(name string) bool { return delay.MatchGlob(pattern, name) }
	if slices.ContainsFunc(fieldNames, matches) && !matches(delay.HeaderLastErrorMsg) {
		return 0
	}
	for name, part := range errorHeaders {
		if matches(name) {
			parts |= part
		}
	}
	return parts
}

// HidesHeader reports whether a header is masked or a credential.
func (m *Mask) HidesHeader(name string) bool { return IsCredential(name) || m.matchesHeader(name) }

// matchesHeader reports whether a header is masked, under its own name or that of the header which it repeats.
func (m *Mask) matchesHeader(name string) bool {
	return m != nil && (m.Matches(name) || slices.ContainsFunc(copies[name], m.Matches))
}

// Failure holds the texts of a dead letter's error.
type Failure struct {
	Reason                 delay.Reason
	Class, Message, Detail string
}

// HidesClass reports whether the error class of every record is masked.
func (m *Mask) HidesClass() bool { return m != nil && m.errorParts&delay.PartClass != 0 }

// Failure masks an error. s is nil if its record is not at hand.
func (m *Mask) Failure(f Failure, s Secrets) Failure {
	if m != nil {
		hidden := f.withQuoting(m.errorParts)
		for part, text := range map[delay.ErrorParts]*string{delay.PartClass: &f.Class, delay.PartMessage: &f.Message, delay.PartDetail: &f.Detail} {
			if hidden&part != 0 && *text != "" {
				*text = Stars
			}
		}
	}
	f.Class = m.Class(f.Class, s)
	f.Message = m.RedactWith(f.Message, s)
	f.Detail = m.RedactWith(f.Detail, s)
	return f
}

// Class hides masked values in an error's class. In a type's name no value follows a name, although Card::Declined looks so.
func (m *Mask) Class(class string, s Secrets) string {
	if isException(class) {
		return class
	}
	if m.OccursIn(class) && !IsTypeName(class) {
		class = m.RedactNamed(class)
	}
	return s.Redact(class)
}

var (
	typeName = regexp.MustCompile(`^\*?[A-Za-z_]\w*(?:(?:[.$/\\+]|::)[\w$]+)*$`)
	// longNumber is an id rather than a part of a name, as 404 or 256 may be.
	longNumber = regexp.MustCompile(`\d{4}`)
)

// IsTypeName reports whether an error's class looks like the name of a type, such as java.io.IOException or *fmt.wrapError.
// Without a capital or a star, it may as well be a user's name.
func IsTypeName(class string) bool {
	isMarked := strings.HasPrefix(class, "*") || strings.ToLower(class) != class
	return isMarked && typeName.MatchString(class) && !longNumber.MatchString(class)
}

// isException reports whether a class is the full name of an exception, such as com.shop.ShippingException. Such a name comes
// from a program, so it has a record's value, such as "shipping", only by chance.
func isException(class string) bool {
	return (strings.HasSuffix(class, "Exception") || strings.HasSuffix(class, "Error")) && strings.Contains(class, ".") && IsTypeName(class)
}

// IsError reports whether a header holds an error's class, message, stack trace or detail.
func IsError(header string) bool { return errorHeaders[header] != 0 }

// withQuoting adds to the hidden parts of an error those that quote them. A stack trace and a consumer's detail have both the
// class and the message.
func (f *Failure) withQuoting(hidden delay.ErrorParts) delay.ErrorParts {
	if hidden&(delay.PartClass|delay.PartMessage) == 0 {
		return hidden
	}
	if !f.Reason.IsRefusal() || f.detailQuotes(f.Class) || f.detailQuotes(f.Message) {
		hidden |= delay.PartDetail
	}
	return hidden | delay.PartStack
}

func (f *Failure) detailQuotes(text string) bool {
	return text != "" && text != Stars && strings.Contains(f.Detail, text[:min(len(text), truncatedQuote)])
}

// truncatedQuote is how many bytes of a long header a refusal quotes.
const truncatedQuote = 64

// Errors returns rec, or a copy of it, whose error headers show nothing of any masked header.
func (m *Mask) Errors(rec *delay.Record) *delay.Record {
	if m == nil {
		return rec
	}
	hidden, secrets := m.maskedHeaders(rec)
	if hidden == 0 && len(secrets) == 0 && !slices.ContainsFunc(rec.Headers, m.needsLineEnds) {
		return rec
	}
	masked := *rec
	masked.Headers = slices.Clone(rec.Headers)
	for i := range masked.Headers {
		h := &masked.Headers[i]
		switch part := errorHeaders[string(h.Key)]; {
		case part == 0 || len(h.Value) == 0:
		case hidden&part == delay.PartStack:
			h.Value = []byte{} // Stars would be read as the root cause.
		case hidden&part != 0:
			h.Value = []byte(Stars)
		case part == delay.PartClass && isException(string(h.Value)):
		default:
			h.Value = []byte(secrets.hide(string(h.Value), Stars))
		}
		if m.needsLineEnds(*h) {
			h.Value = []byte(m.redactLines(string(h.Value)))
		}
	}
	return &masked
}

// needsLineEnds reports whether h is an error text that must be masked before an incident joins its lines. Otherwise
// a masked value would seem to continue on the next line. JSON shows by itself where a value ends.
func (m *Mask) needsLineEnds(h delay.Header) bool {
	isJoined := errorHeaders[string(h.Key)]&(delay.PartMessage|delay.PartDetail) != 0
	return isJoined && bytes.ContainsAny(h.Value, lineEnds) && !LooksLikeJSON(h.Value) && m.OccursIn(string(h.Value))
}

// maskedHeaders returns the parts of a record's error that are hidden whole, and the values of its masked headers.
func (m *Mask) maskedHeaders(rec *delay.Record) (hidden delay.ErrorParts, secrets Secrets) {
	hidden = m.errorParts
	for _, h := range rec.Headers {
		if len(h.Value) > 0 && m.matchesHeader(string(h.Key)) {
			hidden |= errorHeaders[string(h.Key)]
			secrets = append(secrets, string(h.Value))
		}
	}
	if hidden != 0 {
		l := delay.ReadLetter(rec)
		f := Failure{Reason: l.Reason, Class: l.Class, Message: l.Message, Detail: l.Detail}
		hidden = f.withQuoting(hidden)
	}
	return hidden, secrets.complete()
}
