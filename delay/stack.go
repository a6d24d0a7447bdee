package delay

import (
	"bytes"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf8"
)

// exception is an error in a stack trace. Either part may be empty.
type exception struct{ class, message []byte }

func (e exception) isZero() bool { return len(e.class) == 0 && len(e.message) == 0 }

func (e exception) equal(o exception) bool {
	return bytes.Equal(e.class, o.class) && bytes.Equal(e.message, o.message)
}

// text is "class: message", truncated as in a Letter.
func (e exception) text() []byte {
	class, message := cutText(e.class, maxToldClass), cutText(e.message, maxToldMessage)
	if len(class) == 0 || len(message) == 0 {
		return slices.Concat(class, message)
	}
	return slices.Concat(class, []byte(": "), message)
}

const (
	// stackEnd is how much of each end of a stack trace is read. The root cause is near the top
	// (.NET, Python, Go) or near the bottom (Java, Node).
	stackEnd = 128 << 10
	// maxStackLine leaves room for a class and a message.
	maxStackLine = 2 << 10
)

// rootCause returns the innermost exception of a Java, .NET, Node, Python or Go stack trace, with
// the first line of its message. Error group ids derive from the result, so a change splits groups.
func rootCause(stack []byte) exception {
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

// restoreLines undoes the escaping or removal of line breaks.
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

// pythonCause returns the first exception that is no wrapper: Python prints the root cause first.
func pythonCause(stack []byte) (root exception) {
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
			if !isWrapper(e.class) {
				return e
			}
			root, inTraceback = e, false
		}
	}
	return root
}

// chainCause reads the traces that begin with the outermost exception.
func chainCause(stack []byte) (root exception) {
	lines, margin, inFrames := 0, 0, false
	for line := range bytes.Lines(stack) {
		text, indent := trimLine(line)
		if len(text) == 0 {
			continue
		}
		if lines++; lines == 1 {
			margin = indent
		}
		switch {
		case hasPrefix(text, "--- End of inner exception"), hasPrefix(text, "---> (Inner Exception #"):
			return root // .NET lists the other members of an AggregateException next.
		case hasPrefix(text, "Caused by:"), hasPrefix(text, "caused by:"):
			if indent <= margin { // Java indents the causes of suppressed exceptions.
				root = root.causedBy(text[len("Caused by:"):])
			}
		case hasPrefix(text, "[cause]: "):
			root = root.causedBy(trimNodeObject(text[len("[cause]: "):]))
		case isFrame(text):
			if lines == 2 && hasPrefix(line, "\t/") {
				root = exception{} // Go's first line was a function name.
			}
			inFrames = true
		case !inFrames:
			outer, inner, _ := bytes.Cut(text, []byte(innerException))
			if len(root.class) == 0 {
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

// causedBy returns the exception in text, or e if there is none. A cause without a message
// inherits that of e.
func (e exception) causedBy(text []byte) exception {
	cause, ok := parseException(bytes.TrimSpace(text))
	if !ok {
		return e
	}
	if len(cause.message) == 0 && !isBoilerplate(e.message) {
		cause.message = e.message
	}
	return cause
}

var (
	uncaught = regexp.MustCompile(`^(?:Exception in thread "[^"]*" |Unhandled [eE]xception[.:] |Uncaught )`)
	goPanic  = regexp.MustCompile(`^(panic|fatal error): (.*?)(?: \[recovered[^\]]*\])?$`)
	// The parentheses have .NET's error number, and the brackets Node's error code.
	exceptionLine = regexp.MustCompile("^([A-Za-z_][\\w$.+`<>]*)(?: \\(\\w+\\)| \\[\\w+\\])?(?::(?:\\s+|$)|$)")
)

// firstException reads a line above the first frame, or returns found. Text without a class counts
// only on the first line, where Go's errors have it.
func firstException(text []byte, found exception, firstLine bool) exception {
	text = bytes.TrimSpace(text)
	text = text[len(uncaught.Find(text)):]
	if m := goPanic.FindSubmatch(text); m != nil {
		return exception{m[1], m[2]}
	}
	if e, ok := parseException(text); ok {
		name := e.class[bytes.LastIndexByte(e.class, '.')+1:]
		if bytes.HasSuffix(name, []byte("Error")) || bytes.HasSuffix(name, []byte("Exception")) ||
			firstLine && len(name) > 0 && unicode.IsUpper(rune(name[0])) {
			return e
		}
	}
	if firstLine && utf8.Valid(text) && !bytes.ContainsFunc(text, unicode.IsControl) {
		return exception{message: text}
	}
	return found
}

// parseException reads "class" or "class: message".
func parseException(text []byte) (exception, bool) {
	m := exceptionLine.FindSubmatch(text)
	if m == nil {
		return exception{}, false
	}
	return exception{m[1], text[len(m[0]):]}, true
}

// trimNodeObject reduces "[Error: message] {", an error without frames, to "Error: message".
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
	return bytes.TrimSpace(cutText(text, maxStackLine)), len(line) - len(text)
}

func hasPrefix(text []byte, prefix string) bool { return bytes.HasPrefix(text, []byte(prefix)) }

func cutPrefix(text []byte, prefix string) ([]byte, bool) {
	return bytes.CutPrefix(text, []byte(prefix))
}

// cutStack shortens a stack trace. If that drops the root cause, it is added as the last line.
func cutStack(stack []byte, limit int) []byte {
	head := cutText(stack, limit)
	if len(head) == len(stack) {
		return stack
	}
	root := rootCause(stack)
	if len(root.class) == 0 || root.equal(rootCause(head)) {
		return head
	}
	last := slices.Concat([]byte("\n\t...\nCaused by: "), root.text(), []byte("\n"))
	return slices.Concat(cutText(stack, limit-len(last)), last)
}
