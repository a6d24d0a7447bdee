package fetch

import (
	"bytes"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/clone"
)

// copyOut returns decoded records that point into neither their response nor a headerSlab. The argument must not be used afterwards.
// A slice of headers that was too large for the slab belongs to its record, and is moved, because it can take megabytes.
func copyOut(records []delay.Record) []delay.Record {
	moved := map[int][]delay.Header{}
	for i := range records {
		if len(records[i].Headers) > slabHeaders {
			moved[i] = records[i].Headers
			records[i].Headers = nil
		}
	}
	copies := clone.Records(records)
	for i, headers := range moved {
		for j, h := range headers {
			headers[j] = delay.Header{Key: bytes.Clone(h.Key), Value: bytes.Clone(h.Value)}
		}
		copies[i].Headers = headers
	}
	return copies
}
