package decide

import (
	"strconv"

	"delay-scheduler/delay"
)

// searchRequest is both the key and the delay-cancel value of the record that SearchRequest builds.
const searchRequest = "delay-scheduler/search-request"

// SearchRequest returns a record that makes a partition's owner search the topic for missed cancels, if it has named records from
// before strayAt, in epoch ms. It looks like a cancel of a reserved name, so that it has no effect in release 1.0.0.
func SearchRequest(strayAt int64) delay.Outgoing {
	return delay.Outgoing{
		Key: []byte(searchRequest), Value: strconv.AppendInt(nil, strayAt, 10),
		Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: []byte(searchRequest)}},
	}
}

// strayAtOf returns the time in a search request, or 0 if it is malformed.
func strayAtOf(rec *delay.Record) int64 {
	at, _ := strconv.ParseInt(string(rec.Value), 10, 64)
	return min(at, rec.Timestamp)
}

// IsSearchRequest reports whether rec was made by SearchRequest.
func IsSearchRequest(rec *delay.Record) bool {
	return string(rec.Key) == searchRequest && string(delay.Find(rec.Headers, delay.HeaderDelayCancel)) == searchRequest
}
