package store

import (
	"cmp"
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"go.uber.org/zap"
)

// schemaName is the schema of the store's tables, unless the URL has a search_path. The store has its own
// schema because other programs may share the database.
const schemaName = "dead_letters"

var (
	errAddress       = errors.New("the address of the incident store must be postgres://user:password@host:port/database, with special characters percent-encoded (%40 for @)")
	errOtherDatabase = errors.New("it names another database or search_path: restart the service to use that")
)

func isPostgres(url string) bool {
	return strings.HasPrefix(url, "postgres://") || strings.HasPrefix(url, "postgresql://")
}

// address is a parsed PostgreSQL URL. It is immutable.
type address struct {
	url        string
	config     *pgx.ConnConfig
	searchPath string
}

func parseAddress(text string) (*address, error) {
	config, err := pgx.ParseConfig(text)
	if err != nil || !isPostgres(text) {
		return nil, errAddress // Drop the parser's error, which may quote the password.
	}
	a := &address{url: text, config: config, searchPath: schemaName}
	if path := config.RuntimeParams["search_path"]; path != "" {
		a.searchPath = path
	}
	// PgBouncer refuses search_path as a startup parameter, so it is set after connecting.
	delete(config.RuntimeParams, "search_path")
	// Avoid named prepared statements: they stay on one server connection, which a pooler shares among its clients.
	if !strings.Contains(text, "default_query_exec_mode=") {
		config.DefaultQueryExecMode = pgx.QueryExecModeCacheDescribe
	}
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "delay-scheduler")
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, 10*time.Second)
	// Close a connection that refuses a write as read-only. After a failover, only a new one can reach the new primary.
	keepOpen := config.OnPgError
	config.OnPgError = func(conn *pgconn.PgConn, e *pgconn.PgError) bool {
		return e.Code != readOnlyTransaction && keepOpen(conn, e)
	}
	return a, nil
}

// String describes the server for errors and logs, without the password.
func (a *address) String() string {
	return fmt.Sprintf("PostgreSQL at %s:%d, database %s", a.config.Host, a.config.Port, a.config.Database)
}

// connector opens the pool's connections to PostgreSQL. When the configured URL changes, it switches to the new
// one if that connects, and otherwise keeps the last one that worked.
type connector struct {
	currentURL func() string // nil: the URL never changes
	log        *zap.Logger

	mu       sync.Mutex // guards the fields below
	good     *address   // the address in use: the initial one, or the last changed one that connected
	rejected string     // the unusable URL that was last logged, so that it is logged only once
}

func (c *connector) address() *address {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.good
}

// Driver implements driver.Connector.
func (c *connector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

// Connect implements driver.Connector.
func (c *connector) Connect(ctx context.Context) (driver.Conn, error) {
	good := c.address()
	if c.currentURL != nil {
		if text := c.currentURL(); text != good.url {
			conn, err := c.rotate(ctx, good, text)
			if err == nil || ctx.Err() != nil {
				return conn, err
			}
			c.reject(text, err)
		}
	}
	return c.connect(ctx, good)
}

// rotate connects to a changed URL and uses it from then on. Its error quotes nothing of the URL, because any part
// of a mistyped URL may be the password.
func (c *connector) rotate(ctx context.Context, good *address, text string) (driver.Conn, error) {
	next, err := parseAddress(text)
	if _, invalid := url.Parse(text); err != nil || invalid != nil {
		return nil, errAddress
	}
	if next.config.Database != good.config.Database || next.searchPath != good.searchPath {
		return nil, errOtherDatabase
	}
	conn, err := c.connect(ctx, next)
	if refusal, ok := errors.AsType[*pgconn.PgError](err); ok {
		return nil, refusal
	}
	if err != nil {
		return nil, errors.New("cannot connect: check its host, port and TLS settings")
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.good.url != text {
		c.good = next
		c.rejected = ""
		c.log.Info("using the changed address of the incident store", zap.Stringer("store", next))
	}
	return conn, nil
}

// reject logs that a changed URL cannot be used, once for each URL.
func (c *connector) reject(text string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.rejected != text {
		c.rejected = text
		c.log.Warn("cannot use the changed address of the incident store: keeping the previous one", zap.Error(err))
	}
}

func (c *connector) connect(ctx context.Context, a *address) (driver.Conn, error) {
	opened, err := stdlib.GetConnector(*a.config).Connect(ctx)
	if err != nil {
		return nil, err
	}
	conn := &connection{Conn: opened.(*stdlib.Conn), to: a, pool: c}
	// Apply the connect timeout to the first statement too: PgBouncer accepts a login while PostgreSQL is down, and then blocks.
	ctx, cancel := context.WithTimeout(ctx, a.config.ConnectTimeout)
	defer cancel()
	// Set the search path for the whole session, unless a connection pooler shares the session with other clients. A
	// pooler is recognised by the process id in its handshake, which differs from pg_backend_pid().
	session := conn.Conn.Conn()
	set, err := session.Exec(ctx, "select set_config('search_path', $1, false) where pg_backend_pid() = $2::bigint",
		a.searchPath, int64(session.PgConn().PID()))
	if err != nil {
		_ = conn.Close() // Ignore this error: err says what went wrong.
		return nil, err
	}
	conn.pooled = set.RowsAffected() == 0
	return conn, nil
}

// connection is a PostgreSQL connection whose transactions all have the store's search path. Statements
// outside a transaction must name no table, because a pooler may send them to any server connection.
type connection struct {
	*stdlib.Conn
	to     *address
	pool   *connector
	pooled bool // the connection goes through a pooler such as PgBouncer
}

// BeginTx implements driver.ConnBeginTx.
func (c *connection) BeginTx(ctx context.Context, o driver.TxOptions) (driver.Tx, error) {
	tx, err := c.Conn.BeginTx(ctx, o)
	if err != nil || !c.pooled {
		return tx, err
	}
	if _, err := c.Conn.Conn().Exec(ctx, "select set_config('search_path', $1, true)", c.to.searchPath); err != nil {
		_ = tx.Rollback() // Ignore this error: err says what went wrong.
		return nil, err
	}
	return tx, nil
}

// ResetSession implements driver.SessionResetter. After the database URL has changed, it discards connections to
// the old URL, so that the pool never writes to two servers.
func (c *connection) ResetSession(ctx context.Context) error {
	if c.to.url != c.pool.address().url {
		return driver.ErrBadConn
	}
	return c.Conn.ResetSession(ctx)
}
