package connection

import (
	"errors"
	"fmt"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
)

var refusals = map[string]sarama.KError{
	acl.Topic:           sarama.ErrTopicAuthorizationFailed,
	acl.Group:           sarama.ErrGroupAuthorizationFailed,
	acl.TransactionalID: sarama.ErrTransactionalIDAuthorizationFailed,
}

// Needs is like WrapForbidden. If the broker has refused a resource of the given kind, it also names the ACL to grant.
func Needs(err error, operation, kind, name string) error {
	if !errors.Is(err, refusals[kind]) {
		return WrapForbidden(err)
	}
	return acl.Name(forbidden(err), operation, kind, name)
}

func forbidden(err error) error {
	if errors.Is(err, ErrForbidden) {
		return err
	}
	return fmt.Errorf("%w (%w)", ErrForbidden, err)
}
