package store

import (
	"crypto/x509"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"delay-scheduler/service/deadletter"
)

// SQLSTATE codes.
const (
	readOnlyTransaction   = "25006"
	invalidSchemaName     = "3F000"
	insufficientPrivilege = "42501"
	undefinedTable        = "42P01"
	queryCanceled         = "57014"
)

// transientCodes are the SQLSTATE classes and codes of errors that may go away on a retry.
var transientCodes = []string{
	"08",    // connection errors
	"53",    // out of disk, memory or connections
	"57P",   // the server is stopping or starting
	"58",    // system errors, such as I/O
	"55P03", // locked for longer than lock_timeout
	"40",    // a conflict with another transaction
	"25P03", // this process stalled inside a write, and the server ended it

	readOnlyTransaction, // the server is a standby until it is promoted
}

func (p *postgres) explain(err error) error {
	place := p.pool.address()
	var connect *pgconn.ConnectError
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		for _, code := range transientCodes {
			if strings.HasPrefix(e.Code, code) {
				return fmt.Errorf("%w: %s: %s (%s)", deadletter.ErrUnavailable, place, e.Message, e.Code)
			}
		}
		refusal := fmt.Errorf("%s: %s (%s)", place, strings.TrimSpace(e.Message+" "+e.Hint), e.Code)
		if errors.As(err, &connect) {
			return refusal
		}
		return p.explainStatement(refusal, e.Code)
	}
	if _, ok := errors.AsType[x509.HostnameError](err); ok {
		err = fmt.Errorf("%w: connect to a host that the certificate names, or set sslmode=verify-ca with the server's own CA in sslrootcert", err)
	}
	var network net.Error
	if errors.As(err, &connect) || errors.As(err, &network) || pgconn.Timeout(err) ||
		errors.Is(err, driver.ErrBadConn) || errors.Is(err, pgconn.ErrConnClosed) || errors.Is(err, net.ErrClosed) ||
		errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, sql.ErrConnDone) {
		return fmt.Errorf("%w: %s: %w", deadletter.ErrUnavailable, place, err)
	}
	return fmt.Errorf("%s: %w", place, err)
}

// timeoutError means that the server cancelled a statement, usually after statement_timeout.
type timeoutError struct{ error }

// StatementTimeout marks the error as one that a replay retries.
func (timeoutError) StatementTimeout() {}

// explainStatement marks the error of a statement, or adds the fix to it, according to its SQLSTATE code.
func (p *postgres) explainStatement(err error, code string) error {
	schemaToRole := pgx.Identifier{p.schema}.Sanitize() + " TO " + pgx.Identifier{p.pool.address().config.User}.Sanitize()
	switch code {
	case queryCanceled:
		return timeoutError{err}
	case invalidSchemaName: // The schema exists, but search_path skips one that the role may not use.
		return fmt.Errorf("%w: the role needs GRANT USAGE ON SCHEMA %s", err, schemaToRole)
	case insufficientPrivilege:
		return fmt.Errorf("%w: the role needs GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA %s. "+
			"To create or migrate the tables, it must own them and have CREATE on the schema", err, schemaToRole)
	}
	return err
}

// explainCreateSchema names the schema that the role may not create, because the operator may have meant another.
func (p *postgres) explainCreateSchema(err error) error {
	e, ok := errors.AsType[*pgconn.PgError](err)
	if !ok || e.Code != insufficientPrivilege {
		return err
	}
	return fmt.Errorf("create schema %q: %s (%s): create it with this role as its owner, or name another with search_path=NAME in the URL. "+
		"A search_path in the URL's options or in the role's settings is not used", p.schema, e.Message, e.Code)
}
