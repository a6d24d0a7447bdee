// Package stacktrace finds the root cause in a Java, .NET, Node, Python or Go stack trace, and truncates error texts.
package stacktrace

import (
	"bytes"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

// Exception is an error in a stack trace. Either part may be empty.
type Exception struct{ Class, Message []byte }

func (e Exception) isZero() bool { return len(e.Class) == 0 && len(e.Message) == 0 }

func (e Exception) equal(o Exception) bool {
	return bytes.Equal(e.Class, o.Class) && bytes.Equal(e.Message, o.Message)
}

// Text returns "class: message", with each part truncated to its limit.
func (e Exception) Text() []byte {
	class := Clip(e.Class, MaxClass)
	message := Clip(e.Message, MaxMessage)
	if len(class) == 0 || len(message) == 0 {
		return slices.Concat(class, message)
	}
	return slices.Concat(class, []byte(": "), message)
}

const (
	// stackEnd is how many bytes are read from each end of a stack trace. The root cause is near the top in
	// .NET, Python and Go, and near the bottom in Java and Node.
	stackEnd = 128 << 10
	// maxStackLine is how many bytes of each line are read: enough for a class and a message.
	maxStackLine = 2 << 10
)

// rootCause returns the innermost exception of a Java, .NET, Node, Python or Go stack trace, with the first line of
// its message. Error group ids derive from the result, so changing this function would split existing error groups.
func rootCause(stack []byte) Exception {
	if len(stack) > 2*stackEnd {
		stack = slices.Concat(stack[:stackEnd], []byte("\n\t"), stack[len(stack)-stackEnd:])
	}
	if !bytes.Contains(bytes.TrimSpace(stack), []byte("\n")) {
		stack = restoreLines(stack)
	}
	if bytes.Contains(stack, []byte(pythonFrame)) {
		if root := pythonCause(stack); !root.isZero() {
			return root
		}
	}
	return chainCause(stack)
}

var flattened = regexp.MustCompile(`\s+(Caused by: |at [\w$./<>]+\()`)

// restoreLines restores the line breaks of a stack trace that was flattened to one line.
func restoreLines(stack []byte) []byte {
	if !bytes.Contains(stack, []byte(`\n`)) {
		return flattened.ReplaceAll(stack, []byte("\n$1"))
	}
	for _, pair := range [...][2]string{{`\r`, ""}, {`\n`, "\n"}, {`\t`, "\t"}} {
		stack = bytes.ReplaceAll(stack, []byte(pair[0]), []byte(pair[1]))
	}
	return stack
}

const pythonFrame = `File "`

// pythonCause returns the first exception that is not a wrapper: Python prints the root cause first.
func pythonCause(stack []byte) (root Exception) {
	inTraceback := false
	for line := range bytes.Lines(stack) {
		if inGroup, ok := cutPrefix(bytes.TrimLeft(line, " "), "| "); ok {
			line = inGroup
		}
		text, indent := trimLine(line)
		switch {
		case hasPrefix(text, pythonFrame):
			inTraceback = true
		case inTraceback && indent == 0:
			e, ok := parseException(text)
			if !ok {
				continue
			}
			if !isWrapper(e.Class) {
				return e
			}
			root = e
			inTraceback = false
		}
	}
	return root
}

// chainCause returns the root cause in a Java, .NET, Node or Go stack trace. These traces list the outermost exception first.
func chainCause(stack []byte) (root Exception) {
	lines := 0
	margin := 0
	inFrames := false
	for line := range bytes.Lines(stack) {
		text, indent := trimLine(line)
		if len(text) == 0 {
			continue
		}
		lines++
		if lines == 1 {
			margin = indent
		}
		switch {
		case hasPrefix(text, "--- End of inner exception"), hasPrefix(text, "---> (Inner Exception #"):
			return root // Stop here: the rest of a .NET AggregateException lists unrelated exceptions.
		case hasPrefix(text, "Caused by:"), hasPrefix(text, "caused by:"):
			if indent <= margin { // Skip indented lines, which in Java are the causes of suppressed exceptions.
				root = root.causedBy(text[len("Caused by:"):])
			}
		case hasPrefix(text, "[cause]: "):
			root = root.causedBy(trimNodeObject(text[len("[cause]: "):]))
		case isFrame(text):
			if lines == 2 && hasPrefix(line, "\t/") {
				root = Exception{} // This is a Go trace, so its first line was a function name, not an exception.
			}
			inFrames = true
		case !inFrames:
			outer, inner, _ := bytes.Cut(text, []byte(innerException))
			if len(root.Class) == 0 {
				root = firstException(outer, root, lines == 1)
			}
			for e := range bytes.SplitSeq(inner, []byte(innerException)) {
				root = root.causedBy(e)
			}
		}
	}
	return root
}

// innerException separates a .NET exception from its cause.
const innerException = "---> "

// causedBy parses text as the exception that caused e, and returns e if that fails. A cause without a
// message takes e's message, unless that message is a generic one such as "Listener failed".
func (e Exception) causedBy(text []byte) Exception {
	cause, ok := parseException(bytes.TrimSpace(text))
	if !ok {
		return e
	}
	if len(cause.Message) == 0 && !isBoilerplate(e.Message) {
		cause.Message = e.Message
	}
	return cause
}

var (
	uncaught = regexp.MustCompile(`^(?:Exception in thread "[^"]*" |Unhandled [eE]xception[.:] |Uncaught )`)
	goPanic  = regexp.MustCompile(`^(panic|fatal error): (.*?)(?: \[recovered[^\]]*\])?$`)
	// The class may be followed by .NET's error number in parentheses, or by Node's error code in brackets.
	exceptionLine = regexp.MustCompile("^([A-Za-z_][\\w$.+`<>]*)(?: \\(\\w+\\)| \\[\\w+\\])?(?::(?:\\s+|$)|$)")
)

// firstException parses the exception in a line that precedes a trace's stack frames, or returns found if the line
// has none. A message without an exception class is accepted only on the first line, where Go prints its errors.
func firstException(text []byte, found Exception, firstLine bool) Exception {
	text = bytes.TrimSpace(text)
	text = text[len(uncaught.Find(text)):]
	if m := goPanic.FindSubmatch(text); m != nil {
		return Exception{m[1], m[2]}
	}
	if e, ok := parseException(text); ok {
		name := e.Class[bytes.LastIndexByte(e.Class, '.')+1:]
		if bytes.HasSuffix(name, []byte("Error")) || bytes.HasSuffix(name, []byte("Exception")) ||
			firstLine && len(name) > 0 && unicode.IsUpper(rune(name[0])) {
			return e
		}
	}
	if firstLine && utf8.Valid(text) && !bytes.ContainsFunc(text, unicode.IsControl) {
		return Exception{Message: text}
	}
	return found
}

func parseException(text []byte) (Exception, bool) {
	m := exceptionLine.FindSubmatch(text)
	if m == nil {
		return Exception{}, false
	}
	return Exception{m[1], text[len(m[0]):]}, true
}

// trimNodeObject reduces "[Error: message] {", which Node prints for an error without stack frames, to "Error: message".
func trimNodeObject(text []byte) []byte {
	text = bytes.TrimSuffix(text, []byte(" {"))
	if inner, ok := cutPrefix(text, "["); ok {
		return bytes.TrimSuffix(inner, []byte("]"))
	}
	return text
}

func isFrame(text []byte) bool {
	return hasPrefix(text, "at ") || hasPrefix(text, "goroutine ") || hasPrefix(text, pythonFrame) ||
		hasPrefix(text, "Traceback (") || text[0] == '/' && bytes.Contains(text, []byte(".go:"))
}

// trimLine returns the start of a line without surrounding space, and its indentation in bytes.
func trimLine(line []byte) (text []byte, indent int) {
	text = bytes.TrimLeft(line, " \t")
	return bytes.TrimSpace(Clip(text, maxStackLine)), len(line) - len(text)
}

func hasPrefix(text []byte, prefix string) bool { return bytes.HasPrefix(text, []byte(prefix)) }

func cutPrefix(text []byte, prefix string) ([]byte, bool) {
	return bytes.CutPrefix(text, []byte(prefix))
}

// Truncate shortens a stack trace to limit bytes. If that would lose the root cause, the cause is added as the last line.
func Truncate(stack []byte, limit int) []byte {
	head := Clip(stack, limit)
	if len(head) == len(stack) {
		return stack
	}
	root := rootCause(stack)
	if len(root.Class) == 0 || root.equal(rootCause(head)) {
		return head
	}
	last := slices.Concat([]byte("\n\t...\nCaused by: "), root.Text(), []byte("\n"))
	return slices.Concat(Clip(stack, limit-len(last)), last)
}

// Length limits for error texts, in bytes. They are small because every retry carries the texts, and
// the failed record may already be near the topic's size limit.
const (
	MaxClass   = 256
	MaxMessage = 1 << 10
	MaxStack   = 8 << 10
)

// Clip truncates text to limit bytes without splitting a character.
func Clip(v []byte, limit int) []byte {
	if len(v) <= limit {
		return v
	}
	for i := limit; i > limit-utf8.UTFMax; i-- {
		if utf8.RuneStart(v[i]) {
			return v[:i:i]
		}
	}
	return v[:limit:limit]
}
