package mask

import "strings"

// RedactStored is like Redact, for text from the incident store. A stored row may hide an object such as
// Card[number=1, holder=Jane] only up to its first field. Its other fields then look like those of the enclosing object,
// so RedactStored hides everything up to the closing bracket that is one too many.
func (m *Mask) RedactStored(text string) string {
	if !m.OccursIn(text) {
		return m.Redact(text)
	}
	for _, at := range m.assignment.FindAllStringIndex(text, -1) {
		if strings.HasPrefix(text[at[1]:], Stars) {
			text = withoutObjectTail(text, at[1]+len(Stars))
			break
		}
	}
	return m.Redact(text)
}

// withoutObjectTail removes the text between index from and the last closing bracket after it that closes nothing.
func withoutObjectTail(text string, from int) string {
	depth := 0
	to := from
	for i := range len(text) {
		switch {
		case startsWithAny(text[i:], "([{"):
			depth++
		case !startsWithAny(text[i:], ")]}"):
		case depth > 0:
			depth--
		default:
			to = max(to, i)
		}
	}
	return text[:from] + text[to:]
}
