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

// Cause returns the root cause in stack if e is only a wrapper or has a generic message. It
// returns false if the trace has nothing more specific than e.
func (e Exception) Cause(stack []byte) (Exception, bool) {
	generic := isBoilerplate(e.Message)
	if !generic && (!isWrapper(e.Class) || hasSuffixedCause(e)) {
		return e, false
	}
	root := rootCause(stack)
	if !generic && len(root.Message) > 0 && bytes.Contains(e.Message, root.Message) {
		return e, false
	}
	inner := e.replacedBy(root)
	return inner, !inner.equal(e)
}

// IsWrapper reports whether e's class is one that only wraps other exceptions, such as Java's ExecutionException.
func (e Exception) IsWrapper() bool { return isWrapper(e.Class) }

// replacedBy returns e with the class and message of root, where those are more specific.
func (e Exception) replacedBy(root Exception) Exception {
	if len(root.Class) > 0 && !bytes.Equal(simpleName(root.Class), simpleName(e.Class)) && (len(e.Class) == 0 || !isWrapper(root.Class)) {
		e.Class = root.Class
	}
	if len(e.Message) == 0 || !isBoilerplate(root.Message) {
		e.Message = root.Message
	}
	return e
}

func simpleName(class []byte) []byte { return class[bytes.LastIndexByte(class, '.')+1:] }

// wrappers are the exception classes that frameworks and runtimes use only to wrap another exception.
var wrappers = map[string]bool{
	"ListenerExecutionFailedException": true, "TimestampedException": true, "ExhaustedRetryException": true, // Spring
	"MessageHandlingException": true, "MessageDeliveryException": true,
	"StreamsException": true, "FailedProcessingException": true, // Kafka Streams
	"InvocationTargetException": true, "UndeclaredThrowableException": true, "ExecutionException": true, "CompletionException": true, // Java
	"AggregateException": true, "TargetInvocationException": true, // .NET
	"ExceptionGroup": true, "BaseExceptionGroup": true, "RetryError": true, // Python
}

func isWrapper(class []byte) bool { return wrappers[string(simpleName(class))] }

// boilerplate lists generic error messages that say nothing about the cause. A * matches any text.
var boilerplate = messagePatterns(
	// Generic messages of Spring.
	"Listener failed", "Listener method '*' threw exception", "Exception thrown at *", "Seek to current after exception",
	"error occurred in message handler [*]", "failed to deserialize", "Failed to convert from JSON",
	// Generic messages of Kafka Connect.
	"Tolerance exceeded in error handler", "Exiting WorkerSinkTask due to unrecoverable exception",
	"Converting byte[] to Kafka Connect data failed due to serialization error", "Failed to deserialize data for topic *",
	// Generic messages of Kafka's clients, Kafka Streams and SmallRye.
	"Error deserializing key/value for partition *", "Error deserializing VALUE for partition *", "Error deserializing KEY for partition *",
	"Exception caught in process*", "SRMSG00103: *",
	// Generic messages of .NET.
	"One or more errors occurred", "Exception has been thrown by the target of an invocation",
	// Generic messages that applications often use.
	"", "null", "None", "undefined", "error", "failed", "unknown", "unknown error", "fetch failed", "handler failed",
	"processing failed", "message processing failed", "failed to process message", "failed to process record",
	"error processing message", "error processing record",
)

// messagePattern matches a message by prefix and suffix. A DLQ scan tries every pattern on every
// record, so regular expressions would be too slow.
type messagePattern struct {
	prefix, suffix []byte
	wildcard       bool
}

func messagePatterns(texts ...string) []messagePattern {
	patterns := make([]messagePattern, len(texts))
	for i, text := range texts {
		p := &patterns[i]
		p.prefix, p.suffix, p.wildcard = bytes.Cut([]byte(text), []byte("*"))
	}
	return patterns
}

// isBoilerplate reports whether every "; "-separated part of an error message is generic.
func isBoilerplate(message []byte) bool {
	for part := range bytes.SplitSeq(message, []byte("; ")) {
		if !isBoilerplatePart(bytes.TrimRight(part, ".: \r\n")) {
			return false
		}
	}
	return true
}

func isBoilerplatePart(text []byte) bool {
	for _, p := range boilerplate {
		if n := len(p.prefix) + len(p.suffix); (len(text) == n || p.wildcard && len(text) > n) &&
			bytes.EqualFold(text[:len(p.prefix)], p.prefix) && bytes.HasSuffix(text, p.suffix) {
			return true
		}
	}
	return false
}

// hasSuffixedCause reports whether e's message has a semicolon, after which Spring appends the message of the
// cause. It returns false for Kafka Streams' exceptions, whose semicolons belong to a quoted stack trace.
func hasSuffixedCause(e Exception) bool {
	return bytes.Contains(e.Message, []byte("; ")) && string(simpleName(e.Class)) != "StreamsException"
}
