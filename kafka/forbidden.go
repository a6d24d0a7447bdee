package kafka

import (
	"errors"

	"delay-scheduler/internal/kafkaio/connection"
)

// IsForbidden reports whether an ACL caused an error. Unlike errors.Is(err, ErrForbidden), it also works for a Fetcher's errors.
func IsForbidden(err error) bool { return errors.Is(connection.WrapForbidden(err), ErrForbidden) }
