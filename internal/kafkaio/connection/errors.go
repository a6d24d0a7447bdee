package connection

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
)

// ErrUnknownTopic means that a topic does not exist. Package kafka exports it.
var ErrUnknownTopic = errors.New("the topic does not exist")

// ErrNoLeader means that a partition is offline or electing a leader.
var ErrNoLeader = errors.New("the partition has no leader")

// ErrForbidden means that an ACL denies an operation. Package kafka exports it.
var ErrForbidden = acl.ErrDenied

// ErrLogin means that a broker answers, but the SASL login fails.
var ErrLogin = errors.New("the SASL login failed")

// WrapForbidden wraps authorization errors in ErrForbidden.
func WrapForbidden(err error) error {
	for _, code := range []sarama.KError{
		sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed, sarama.ErrGroupAuthorizationFailed,
	} {
		if errors.Is(err, code) {
			return forbidden(err)
		}
	}
	return err
}

// ThrottlePause is the wait before a throttled request is sent again. Azure Event Hubs takes four commits a second.
const ThrottlePause = 300 * time.Millisecond

// Throttled reports whether err is POLICY_VIOLATION, with which Azure Event Hubs throttles. Apache Kafka has this code only for
// changes to topics, where it is a refusal.
func Throttled(err error) bool { return errors.Is(err, sarama.ErrPolicyViolation) }

// ResourceError returns the error of a DescribeConfigs result.
func ResourceError(r *sarama.ResourceResponse) error {
	code := sarama.KError(r.ErrorCode)
	if errors.Is(code, sarama.ErrUnknownTopicOrPartition) {
		return ErrUnknownTopic
	}
	return WrapForbidden(CodeError(code))
}

// CodeError converts an error code to an error, and ErrNoError to nil.
func CodeError(code sarama.KError) error {
	switch code {
	case sarama.ErrNoError:
		return nil
	case sarama.ErrProducerFenced:
		return fencedError{}
	}
	return code
}

// fencedError gives PRODUCER_FENCED an error text, which sarama lacks.
type fencedError struct{}

func (fencedError) Error() string {
	return "kafka server: the producer was fenced by a newer epoch: PRODUCER_FENCED"
}

func (fencedError) Unwrap() error { return sarama.ErrProducerFenced }

// transportError is a connection error whose text omits ephemeral ports and addresses, so that repeats of a
// failure have the same text.
type transportError struct {
	text    string
	hasHint bool // the text already tells the user which configuration key to check
	login   bool // the broker answers, but the SASL login failed
	err     error
}

func loginFailure(text string, err error) error {
	return &transportError{text: text, hasHint: true, login: true, err: err}
}

// Is makes a login failure match ErrLogin.
func (e *transportError) Is(target error) bool { return e.login && target == ErrLogin }

func (e *transportError) Error() string { return e.text }

func (e *transportError) Unwrap() error { return e.err }

// Simplify reduces a network error to its cause, so that repeats of a failure have the same text.
func Simplify(err error) error {
	var errno syscall.Errno
	var dns *net.DNSError
	var explained *transportError
	switch {
	case errors.Is(err, context.Canceled), errors.As(err, &explained):
		return err
	case errors.As(err, &dns) && dns.IsNotFound:
		return &transportError{text: "no such host", err: err}
	case errors.As(err, &errno):
		return &transportError{text: errno.Error(), err: err}
	case IsTimeout(err):
		return &transportError{text: "no answer in time", err: err}
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return &transportError{text: "connection closed", err: err}
	}
	return err
}

// IsTimeout reports whether a request timed out or was aborted.
func IsTimeout(err error) bool {
	var netErr net.Error
	return errors.Is(err, ErrAborted) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, context.DeadlineExceeded) || errors.As(err, &netErr) && netErr.Timeout()
}

// IsTransport reports whether err is a connection failure or a cancellation, rather than a bad response.
func IsTransport(err error) bool {
	var netErr net.Error
	var errno syscall.Errno
	return errors.As(err, &netErr) || errors.As(err, &errno) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, ErrAborted) || errors.Is(err, sarama.ErrNotConnected) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// Unreachable returns a one-line error with each distinct failure to reach the brokers, and advice on which setting to check.
func Unreachable(err error) error {
	var several interface{ Unwrap() []error }
	errs := []error{err}
	if errors.As(err, &several) {
		errs = several.Unwrap()
	}
	var causes []string
	named := true
	for _, cause := range errs {
		var told *transportError
		named = named && errors.As(cause, &told) && told.hasHint
		if text := cause.Error(); !slices.Contains(causes, text) {
			causes = append(causes, text)
		}
	}
	text := strings.Join(causes, "; ")
	if !named {
		text += ": check kafka.brokers"
	}
	return &transportError{text: text, hasHint: true, err: err}
}

// IsForbidden reports whether an ACL caused an error. Unlike errors.Is(err, ErrForbidden), it also works for a Fetcher's errors.
func IsForbidden(err error) bool { return errors.Is(WrapForbidden(err), ErrForbidden) }
