// Package acl words the error for a request that Kafka's ACLs deny. A broker says only that it refuses, so the caller adds which
// ACL the request needs. It has no state.
package acl

import (
	"errors"
	"fmt"

	"delay-scheduler/internal/base/human"
)

// ErrDenied means that an ACL is missing. Package kafka exports it as ErrForbidden.
var ErrDenied = errors.New("not authorized")

// PartialError is a denial of only some of the requested topics. A request for the others can succeed.
type PartialError struct{ Err error }

// Error implements error.
func (e PartialError) Error() string { return e.Err.Error() }

// Unwrap returns the denial.
func (e PartialError) Unwrap() error { return e.Err }

// The operations, as kafka-acls.sh spells them. Read and Write include Describe.
const (
	Read     = "Read"
	Write    = "Write"
	Create   = "Create"
	Describe = "Describe"
)

// The resource types, as kafka-acls.sh spells them.
const (
	Topic           = "topic"
	Group           = "group"
	TransactionalID = "transactional-id"
)

// maxNames is how many resources an error names.
const maxNames = 10

// Missing returns an error that wraps ErrDenied and names the ACL to grant.
func Missing(operation, kind string, names ...string) error {
	return Name(ErrDenied, operation, kind, names...)
}

// Name adds the ACL to grant to an error that wraps ErrDenied.
func Name(denied error, operation, kind string, names ...string) error {
	if len(names) > 1 {
		kind += "s"
	}
	return fmt.Errorf("%w: grant %s on %s %s", denied, operation, kind, human.List(names, maxNames))
}
