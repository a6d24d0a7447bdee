package deadletter

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"delay-scheduler/delay"
)

// An error counts as temporary if its class or message contains one of these lower-case substrings.
var (
	temporaryClasses = []string{
		"timeout", "timedout", "deadlineexceeded", "unavailable", "notavailable", "toomanyrequests", "ratelimit", "throttl",
		"badgateway", "connectexception", "connecterror", "connectionerror", "connectionrefused", "connectionreset", "brokenpipe", "disconnect",
		"circuitbreaker", "callnotpermitted", "deadlock", "cannotacquirelock", "optimisticlock", "serializationfailure",
		"notleader", "notcoordinator", "notenoughreplicas", "transient", "temporar",
	}
	temporaryMessages = []string{
		"timeout", "timed out", "deadline exceeded", "etimedout", "connection refused", "econnrefused", "connection reset", "econnreset",
		"connection is not available", "connection is closed", "connection closed", "broken pipe", "epipe", "no route to host", "network is unreachable",
		"service unavailable", "code = unavailable", "temporar", "try again", "eai_again", "too many requests", "too many connections",
		"too many clients", "rate limit", "throttl", "bad gateway", "circuit breaker", "circuitbreaker", "deadlock", "lock wait",
		"could not serialize", "sqlstate 40001", "leader not available", "broker not available", "coordinator is not available", "not the leader",
	}
)

var temporaryStatuses = []string{"408", "425", "429", "502", "503", "504"}

// Temporary reports whether an error looks temporary, so that a retry might have succeeded. message may be an
// error message or its Fingerprint.
func Temporary(class, message string) bool {
	if containsAny(class, temporaryClasses) || containsAny(message, temporaryMessages) {
		return true
	}
	// Look for HTTP statuses in the message's Fingerprint, which keeps only status and error codes: "503 items" must not match.
	numbers := strings.FieldsFunc(Fingerprint(message), func(c rune) bool { return c < '0' || c > '9' })
	return slices.ContainsFunc(numbers, func(n string) bool { return slices.Contains(temporaryStatuses, n) })
}

func containsAny(text string, signs []string) bool {
	text = strings.ToLower(text)
	return slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(text, sign) })
}

// minForAdvice is the number of dead letters below which Stats gives no advice.
const minForAdvice = 10

// Judge fills in s.Advice, the hints for an operator, from the counts in s. If s.Temporary (the fraction of temporary errors) is
// 0, Judge first estimates that fraction from the error classes.
func (s *Stats) Judge() {
	if s.Temporary == 0 {
		s.Temporary = s.share(s.Classes, func(class string) bool { return Temporary(class, "") })
	}
	s.Advice = nil
	if s.Total < minForAdvice {
		return
	}
	for _, rule := range [...]func(*Stats) string{tooFewAttempts, wronglyPermanent, unreadable, refused, malformed, expired, oneCause, oneHour} {
		if advice := rule(s); advice != "" {
			s.Advice = append(s.Advice, advice)
		}
	}
}

// share returns the fraction of all dead letters that have certain reasons or error classes: those whose name the
// callback accepts.
func (s *Stats) share(tallies []Tally, is func(name string) bool) float64 {
	n := int64(0)
	for _, t := range tallies {
		if is(t.Name) {
			n += t.Count
		}
	}
	return float64(n) / float64(max(s.Total, 1))
}

func (s *Stats) reasonShare(reasons ...delay.Reason) float64 {
	return s.share(s.Reasons, func(name string) bool { return slices.Contains(reasons, delay.Reason(name)) })
}

// percent formats a fraction as a percentage. It rounds down, so that advice never overstates.
func percent(share float64) string { return fmt.Sprintf("%d %%", int(math.Floor(share*100+1e-6))) }

// temporaryAnd formats the percentage of dead letters that have both a temporary error and the given reason. The figure is a
// lower bound, because Stats counts errors and reasons separately. It returns "" if the fraction is below the parameter least.
func (s *Stats) temporaryAnd(reason delay.Reason, least float64) string {
	died := s.reasonShare(reason)
	part := s.Temporary + died - 1
	switch {
	case part < least:
		return ""
	case died < 1 && s.Temporary < 1:
		return "at least " + percent(part)
	}
	return percent(part)
}

func tooFewAttempts(s *Stats) string {
	if part := s.temporaryAnd(delay.ReasonMaxRetryExceeded, 0.5); part != "" {
		return part + " of them are temporary errors that ran out of attempts: add attempts or lengthen the backoff"
	}
	return ""
}

func wronglyPermanent(s *Stats) string {
	if part := s.temporaryAnd(delay.ReasonNonRetryable, 0.2); part != "" {
		return part + " of them are temporary errors that a consumer took for permanent: have it retry them"
	}
	return ""
}

func unreadable(s *Stats) string {
	if part := s.reasonShare(delay.ReasonDeserializeFailed); part >= 0.2 {
		return percent(part) + " of them could not be deserialized: fix the consumer or producer, then replay a few first"
	}
	return ""
}

func refused(s *Stats) string {
	if part := s.reasonShare(delay.ReasonUnknownTopic, delay.ReasonNotAuthorized, delay.ReasonTargetRefused); part >= 0.2 {
		return percent(part) + " of them never reached a consumer: the target topic is missing or not allowed (see the detail in dlq show)"
	}
	return ""
}

func malformed(s *Stats) string {
	if part := s.reasonShare(delay.ReasonMalformedHeader, delay.ReasonDelayOutOfRange); part >= 0.2 {
		return percent(part) + " of them have malformed or out-of-range headers: fix their producer"
	}
	return ""
}

func expired(s *Stats) string {
	if part := s.reasonShare(delay.ReasonExpired); part >= 0.2 {
		return percent(part) + " of them expired before they were sent: a replay would deliver them late, so discard them unless that is wanted"
	}
	return ""
}

func oneCause(s *Stats) string {
	for _, t := range s.Classes {
		if part := float64(t.Count) / float64(s.Total); part >= 0.8 && t.Name != "" && len(s.Classes) > 1 {
			return percent(part) + " of them have one error class, " + t.Name + ": begin there"
		}
	}
	return ""
}

func oneHour(s *Stats) string {
	for _, t := range s.Hours {
		if part := float64(t.Count) / float64(s.Total); part >= 0.8 && len(s.Hours) > 1 {
			return percent(part) + " of them were dead-lettered in the hour from " + t.Name + ": check for an outage or a deployment"
		}
	}
	return ""
}
