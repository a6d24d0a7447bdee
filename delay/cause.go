package delay

import (
	"bytes"
	"slices"
)

// cause is why a record was dead-lettered, before it is made printable.
type cause struct {
	exception
	detail []byte
}

// cause returns the class and message of the headers if they name a cause, and else those of the
// root cause in the stack trace. Error group ids derive from the result.
func (h *history) cause() cause {
	c := cause{exception{h.told[errorClass].value, h.told[errorMessage].value}, h.told[deathDetail].value}
	stack := h.told[errorStack].value
	if len(stack) == 0 {
		return c
	}
	outer := exception{c.class, cutText(c.message, maxToldMessage)}
	noCause := isBoilerplate(outer.message)
	if !noCause && (!isWrapper(outer.class) || hasSuffixedCause(outer)) {
		return c
	}
	root := rootCause(stack)
	if !noCause && len(root.message) > 0 && bytes.Contains(outer.message, root.message) {
		return c
	}
	inner := outer.replacedBy(root)
	if inner.equal(outer) {
		return c
	}
	c.exception = inner
	// The detail keeps the wrapper visible and searchable.
	if len(c.detail) == 0 && (len(outer.message) > 0 || isWrapper(outer.class)) {
		c.detail = slices.Concat([]byte("wrapped in "), outer.text())
	}
	return c
}

// replacedBy takes from root what says more than e.
func (e exception) replacedBy(root exception) exception {
	if len(root.class) > 0 && !bytes.Equal(simpleName(root.class), simpleName(e.class)) && (len(e.class) == 0 || !isWrapper(root.class)) {
		e.class = root.class
	}
	if len(e.message) == 0 || !isBoilerplate(root.message) {
		e.message = root.message
	}
	return e
}

func simpleName(class []byte) []byte { return class[bytes.LastIndexByte(class, '.')+1:] }

// wrappers are the classes with which frameworks and runtimes only carry another exception.
var wrappers = map[string]bool{
	"ListenerExecutionFailedException": true, "TimestampedException": true, "ExhaustedRetryException": true, // Spring
	"MessageHandlingException": true, "MessageDeliveryException": true,
	"StreamsException": true, "FailedProcessingException": true, // Kafka Streams
	"InvocationTargetException": true, "UndeclaredThrowableException": true, "ExecutionException": true, "CompletionException": true, // Java
	"AggregateException": true, "TargetInvocationException": true, // .NET
	"ExceptionGroup": true, "BaseExceptionGroup": true, "RetryError": true, // Python
}

func isWrapper(class []byte) bool { return wrappers[string(simpleName(class))] }

// boilerplate lists the messages that are the same for every cause. A * stands for any text.
var boilerplate = messagePatterns(
	// Spring
	"Listener failed", "Listener method '*' threw exception", "Exception thrown at *", "Seek to current after exception",
	"error occurred in message handler [*]", "failed to deserialize", "Failed to convert from JSON",
	// Kafka Connect
	"Tolerance exceeded in error handler", "Exiting WorkerSinkTask due to unrecoverable exception",
	"Converting byte[] to Kafka Connect data failed due to serialization error", "Failed to deserialize data for topic *",
	// Kafka's clients, Kafka Streams and SmallRye
	"Error deserializing key/value for partition *", "Error deserializing VALUE for partition *", "Error deserializing KEY for partition *",
	"Exception caught in process*", "SRMSG00103: *",
	// .NET
	"One or more errors occurred", "Exception has been thrown by the target of an invocation",
	// Applications
	"", "null", "None", "undefined", "error", "failed", "unknown", "unknown error", "fetch failed", "handler failed",
	"processing failed", "message processing failed", "failed to process message", "failed to process record",
	"error processing message", "error processing record",
)

// messagePattern is cheaper than a regular expression: a scan tries every one on every record.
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

// isBoilerplate reports whether no part of a message names a cause.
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

// hasSuffixedCause reports whether Spring has appended the cause's message after a semicolon. In
// Kafka Streams' messages a semicolon is part of the quoted stack trace.
func hasSuffixedCause(e exception) bool {
	return bytes.Contains(e.message, []byte("; ")) && string(simpleName(e.class)) != "StreamsException"
}
