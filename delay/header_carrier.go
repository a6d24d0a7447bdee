package delay

import "slices"

// HeaderCarrier lets a tracing library read and write a record's headers. It implements OpenTelemetry's
// propagation.TextMapCarrier.
type HeaderCarrier struct {
	Headers *[]Header
}

// Get returns the value of the last header with this name that is not null, or "".
func (c HeaderCarrier) Get(name string) string { return string(Find(*c.Headers, name)) }

// Set replaces all headers with this name. It builds a new slice, because records may share the old one.
func (c HeaderCarrier) Set(name, value string) {
	others := slices.DeleteFunc(slices.Clone(*c.Headers), func(h Header) bool { return string(h.Key) == name })
	*c.Headers = append(others, Header{Key: []byte(name), Value: []byte(value)})
}

// Keys returns the names of the headers that are not null, each once.
func (c HeaderCarrier) Keys() []string {
	var names []string
	for _, h := range *c.Headers {
		if h.Value != nil {
			names = append(names, string(h.Key))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
