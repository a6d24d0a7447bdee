package kafka

import (
	"errors"

	"delay-scheduler/kafka/internal/connection"
)

// IsForbidden reports whether an ACL caused an error. Unlike a test for ErrForbidden, it also recognises fetch errors.
func IsForbidden(err error) bool { return errors.Is(connection.WrapForbidden(err), ErrForbidden) }
