// Package tracelink turns a W3C traceparent header into a link to a tracing system. Its functions are pure.
package tracelink

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

const traceID, spanID = "{trace_id}", "{span_id}"

var (
	errTemplate = errors.New("want an http or https URL without a password, with " + traceID + " after the host, such as https://jaeger.example.com/trace/" + traceID)
	// traceparent matches the header's version, trace id, span id and flags. Versions after 00 may have further fields.
	traceparent = regexp.MustCompile(`^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-[0-9a-f]{2}(-.*)?$`)
)

// Check validates a link template. It must be empty, or an http or https URL with {trace_id}. Placeholders may be only in
// the path, query or fragment, so that a record cannot choose the host.
func Check(template string) error {
	if template == "" {
		return nil
	}
	a, errA := url.Parse(fill(template, "1", "1"))
	b, errB := url.Parse(fill(template, "2", "2"))
	if errA != nil || errB != nil || a.Scheme != "http" && a.Scheme != "https" || a.Host == "" || a.Host != b.Host || a.User != nil ||
		!strings.Contains(template, traceID) {
		return errTemplate
	}
	return nil
}

func fill(template, trace, span string) string {
	return strings.NewReplacer(traceID, trace, spanID, span).Replace(template)
}

// Link is a trace id with the URL of that trace in the tracing system.
type Link struct{ ID, URL string }

// For returns the link for one header of a record. It returns nil if the template is empty or the header is not a valid
// traceparent. So the only record data that can reach a URL is hexadecimal digits.
func For(template, header, value string) *Link {
	if template == "" || !strings.EqualFold(header, "traceparent") {
		return nil
	}
	m := traceparent.FindStringSubmatch(strings.Trim(value, " \t"))
	if m == nil {
		return nil
	}
	version := m[1]
	trace := m[2]
	span := m[3]
	more := m[4]
	if version == "ff" || version == "00" && more != "" || strings.Trim(trace, "0") == "" || strings.Trim(span, "0") == "" {
		return nil
	}
	return &Link{ID: trace, URL: fill(template, trace, span)}
}
