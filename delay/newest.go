package delay

import "slices"

// reports are the headers that consumers write on a record that failed.
var reports = [...]string{
	HeaderRetryCount, HeaderLastErrorClass, HeaderLastErrorMsg, HeaderErrorStack, HeaderInitialOffset,
	HeaderOriginalTopic, HeaderOriginalPartition, HeaderOriginalOffset, HeaderPreviousTopic,
	HeaderFirstFailureTime, HeaderTargetGroup,
}

// newest leaves of these headers the last of each name, and cuts error text to its caps. A
// consumer that takes over all headers and appends its own would otherwise make the record
// larger with every retry, until no topic takes it. All other headers stay, in order and as
// often as they are there.
func newest(headers []Header) []Header {
	var seen [len(reports)]bool
	from := len(headers)
	for _, h := range slices.Backward(headers) {
		if r := reportOf(h.Key); r >= 0 {
			if seen[r] {
				continue
			}
			seen[r] = true
			h.Value = capped(reports[r], h.Value)
		}
		from--
		headers[from] = h
	}
	if from == 0 {
		return headers
	}
	return headers[:copy(headers, headers[from:])]
}

// reportOf gives the place of a name among the reports, or -1.
func reportOf(key []byte) int {
	for i := range reports {
		if string(key) == reports[i] {
			return i
		}
	}
	return -1
}

// capped cuts what is said of an error as Failure does. Other clients may not.
func capped(name string, text []byte) []byte {
	switch name {
	case HeaderLastErrorClass:
		return shorten(text, maxErrorClass)
	case HeaderLastErrorMsg:
		return shorten(text, maxErrorMessage)
	case HeaderErrorStack:
		return cutStack(text, maxErrorStack)
	}
	return text
}
