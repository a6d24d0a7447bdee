package connection

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/IBM/sarama"
)

// unsupportedAfter is how many connections in a row a request must close. Fewer may be a fault of the network, and a request that
// is wrongly given up can hide evidence of earlier deliveries.
const unsupportedAfter = 3

// ErrUnsupported means that the cluster does not implement a request.
var ErrUnsupported = errors.New("the cluster does not support the request")

// unsupportedError names a request that the cluster lacks. However the cluster has shown that, it also matches sarama's error for it.
type unsupportedError string

func (e unsupportedError) Error() string { return ErrUnsupported.Error() + " " + string(e) }

func (unsupportedError) Is(target error) bool {
	return target == ErrUnsupported || target == sarama.ErrUnsupportedVersion
}

// closedError means that a broker closed an open connection instead of answering a request.
type closedError struct {
	error
	addr string
}

func (e closedError) Unwrap() error { return e.error }

// Optional runs send, which makes the named request, and returns ErrUnsupported if the cluster lacks that request. Such a cluster
// omits it from ApiVersions, answers UNSUPPORTED_VERSION, or closes the connection each time while it answers other requests.
// The request must be safe to repeat.
func (h *Handle) Optional(ctx context.Context, name string, send func() error) error {
	for range unsupportedAfter {
		err := send()
		if errors.Is(err, sarama.ErrUnsupportedVersion) {
			return unsupportedError(name)
		}
		if !h.closedByRunningBroker(ctx, err) {
			return err
		}
	}
	return fmt.Errorf("%w: it closes the connection, and answers other requests", unsupportedError(name))
}

// OptionalChange is like Optional for a change, which may have been applied before its connection closed. So it repeats only the
// request that validates the change.
func (h *Handle) OptionalChange(ctx context.Context, name string, validateOnly bool, send func(validateOnly bool) error) error {
	err := send(validateOnly)
	suspect := errors.Is(err, sarama.ErrUnsupportedVersion) || errors.As(err, new(closedError))
	if !suspect {
		return err
	}
	validate := func() error { return send(true) }
	if verdict := h.Optional(ctx, name, validate); errors.Is(verdict, ErrUnsupported) {
		return verdict
	}
	return err
}

// DoOptional is like Do, within Handle.Optional.
func (c *Coordinator) DoOptional(ctx context.Context, name string, timeout time.Duration, request Request) error {
	return c.Handle.Optional(ctx, name, func() error {
		_, err := c.Do(ctx, timeout, request)
		return err
	})
}

func (h *Handle) closedByRunningBroker(ctx context.Context, err error) bool {
	closed, ok := errors.AsType[closedError](err)
	if !ok {
		return false
	}
	_, err = h.Versions(ctx, closed.addr)
	return err == nil
}
