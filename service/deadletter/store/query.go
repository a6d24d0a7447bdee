package store

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"

	"delay-scheduler/service/deadletter"
)

type query struct {
	text strings.Builder
	args []any
}

// sqlf starts a statement. Each ? takes the next argument and becomes $1, $2 and so on, so that fragments can
// be appended without counting.
func sqlf(text string, args ...any) *query { return new(query).add(text, args...) }

func (q *query) add(text string, args ...any) *query {
	for {
		before, after, found := strings.Cut(text, "?")
		q.text.WriteString(before)
		if !found {
			return q
		}
		q.args = append(q.args, args[0])
		args = args[1:]
		q.text.WriteByte('$')
		q.text.WriteString(strconv.Itoa(len(q.args)))
		text = after
	}
}

// ids formats numbers as an SQL list, such as (1,2), for use after IN. An empty list matches nothing.
func ids[T ~int | ~int64](list []T) string {
	if len(list) == 0 {
		return "(null)"
	}
	b := []byte{'('}
	for i, id := range list {
		if i > 0 {
			b = append(b, ',')
		}
		b = strconv.AppendInt(b, int64(id), 10)
	}
	return string(append(b, ')'))
}

func all[T any](ctx context.Context, t *txn, q *query, scan func(row *sql.Rows) (T, error)) ([]T, error) {
	rows, err := t.QueryContext(ctx, q.text.String(), q.args...)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }() // rows.Err reports the same error.
	var found []T
	for rows.Next() {
		one, err := scan(rows)
		if err != nil {
			return nil, err
		}
		found = append(found, one)
	}
	return found, rows.Err()
}

func number(row *sql.Rows) (n int64, err error) {
	err = row.Scan(&n)
	return n, err
}

func scanName(row *sql.Rows) (name string, err error) {
	err = row.Scan(&name)
	return name, err
}

// one scans the first row of a query into dest. It returns deadletter.ErrUnknown if there is no row.
func one(ctx context.Context, t *txn, q *query, dest ...any) error {
	err := t.QueryRowContext(ctx, q.text.String(), q.args...).Scan(dest...)
	if errors.Is(err, sql.ErrNoRows) {
		return deadletter.ErrUnknown
	}
	return err
}

// do runs a statement and returns the number of rows that it changed.
func do(ctx context.Context, t *txn, q *query) (int64, error) {
	result, err := t.ExecContext(ctx, q.text.String(), q.args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
