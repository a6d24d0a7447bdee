package connection

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/IBM/sarama"
)

// ErrUnknownTopic says that a topic does not exist.
var ErrUnknownTopic = errors.New("the topic does not exist")

// ErrNoLeader says that the partition's brokers are gone or still choosing.
var ErrNoLeader = errors.New("the partition has no leader")

// ErrForbidden says that we are not allowed to do something.
var ErrForbidden = errors.New("the cluster does not allow it")

// WrapForbidden gives a refusal for want of rights a name that others know.
func WrapForbidden(err error) error {
	for _, code := range []sarama.KError{
		sarama.ErrTopicAuthorizationFailed, sarama.ErrClusterAuthorizationFailed, sarama.ErrGroupAuthorizationFailed,
	} {
		if errors.Is(err, code) {
			return fmt.Errorf("%w (%w)", ErrForbidden, err)
		}
	}
	return err
}

func ResourceError(r *sarama.ResourceResponse) error {
	code := sarama.KError(r.ErrorCode)
	if errors.Is(code, sarama.ErrUnknownTopicOrPartition) {
		return ErrUnknownTopic
	}
	return WrapForbidden(CodeError(code))
}

// CodeError makes a broker's code an error, and its zero none.
func CodeError(code sarama.KError) error {
	switch code {
	case sarama.ErrNoError:
		return nil
	case sarama.ErrProducerFenced:
		return fencedError{}
	}
	return code
}

// fencedError is a code for which the library has no text.
type fencedError struct{}

// Error implements error.
func (fencedError) Error() string {
	return "kafka server: the producer's epoch is over: PRODUCER_FENCED"
}

// Unwrap gives the code.
func (fencedError) Unwrap() error { return sarama.ErrProducerFenced }

// transportError is a network error in few words: without the ports and addresses
// that would make every occurrence of the same trouble a new one.
type transportError struct {
	text    string
	hasHint bool // the text names the key of the configuration to look at
	err     error
}

// Error implements error.
func (e *transportError) Error() string { return e.text }

// Unwrap gives the original.
func (e *transportError) Unwrap() error { return e.err }

// Simplify reduces a network error to its cause.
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

// IsTimeout says that an answer did not come in time.
func IsTimeout(err error) bool {
	var netErr net.Error
	return errors.Is(err, ErrAborted) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.Is(err, context.DeadlineExceeded) || errors.As(err, &netErr) && netErr.Timeout()
}

// IsTransport tells an error of the connection from one of what came over it, such
// as an answer that cannot be decoded.
func IsTransport(err error) bool {
	var netErr net.Error
	var errno syscall.Errno
	return errors.As(err, &netErr) || errors.As(err, &errno) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, ErrAborted) || errors.Is(err, sarama.ErrNotConnected) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// Unreachable makes one line of the error of a question that no broker answered, and
// says what to do about it.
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
