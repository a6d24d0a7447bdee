package delay

import "slices"

// Annotate repeats the native failure headers of a consumer's retry or dead letter in this
// dialect. It replaces the dialect's earlier values, and may reuse the slice.
func (d Dialect) Annotate(headers []Header) []Header {
	if d == NoDialect {
		return headers
	}
	headers = slices.DeleteFunc(headers, func(h Header) bool {
		t := termNamed[string(h.Key)]
		return t != nil && t.dead && t.dialect == d
	})
	var native history
	for i := range headers {
		if t := termNamed[string(headers[i].Key)]; t != nil && t.dialect == NoDialect {
			native.take(t, headers[i].Value)
		}
	}
	for i := range terms {
		t := &terms[i]
		told := native.of(t.fact)
		switch {
		case !t.dead || t.dialect != d || told == nil:
		case t.form == asText:
			headers = append(headers, Header{Key: t.key, Value: told.value})
		case told.number() >= 0:
			headers = append(headers, Header{Key: t.key, Value: t.append(nil, told.number())})
		}
	}
	return headers
}

// ErrorClass returns the class of a record's newest failure in any dialect, or nil. It aliases
// the headers.
func ErrorClass(headers []Header) []byte {
	var h history
	h.read(headers)
	return h.told[errorClass].value
}
