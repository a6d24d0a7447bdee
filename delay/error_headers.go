package delay

import "delay-scheduler/delay/internal/dialect"

// ErrorParts is a set of the texts that describe a failure.
type ErrorParts uint8

// The texts that describe a failure.
const (
	PartClass ErrorParts = 1 << iota
	PartMessage
	PartStack
	PartDetail
)

// ErrorHeaders returns, by name, the headers of all frameworks that hold one of those texts.
func ErrorHeaders() map[string]ErrorParts {
	parts := map[dialect.Field]ErrorParts{
		dialect.ErrorClass: PartClass, dialect.ErrorMessage: PartMessage, dialect.ErrorStack: PartStack, dialect.DLQDetail: PartDetail,
	}
	headers := map[string]ErrorParts{}
	for _, spec := range dialect.Specs {
		if part, ok := parts[spec.Field]; ok {
			headers[spec.Name] = part
		}
	}
	return headers
}

// IsRefusal reports whether the reason comes from the scheduler rather than from a consumer's failure.
func (r Reason) IsRefusal() bool {
	switch r {
	case ReasonMalformedHeader, ReasonDelayOutOfRange, ReasonTargetRefused, ReasonUnknownTopic,
		ReasonNotAuthorized, ReasonRecordTooLarge, ReasonLoop, ReasonExpired:
		return true
	}
	return false
}
