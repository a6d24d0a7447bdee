package store

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testpostgres"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview/mask"
)

const constrainedTables = `
	create temp table users (username text unique);
	create temp table logins (username text references users (username));
	create temp table pairs (tenant int, username text, unique (tenant, username));
	create temp table folded (username text);
	create unique index on folded (lower(username));
	create temp table people (username text, age int not null check (age > 0));
	create temp table seats (username text, exclude (username with =));
	create temp table plain (username text);
	create temp table parts (username text) partition by list (username)`

// violations has statements that fail whatever NAME is, with the end of their error group's pattern.
var violations = map[string]string{
	"insert into users values (NAME), (NAME)":       "Key (username)=(<n>) already exists.",
	"insert into pairs values (1, NAME), (1, NAME)": "Key (tenant, username)=(<n>) already exists.",
	"insert into folded values (NAME), (NAME)":      "Key (lower(username))=(<n>) already exists.",
	"insert into logins values (NAME)":              `Key (username)=(<n>) is not present in table "users".`,
	"insert into people values (NAME, null)":        "Failing row contains (<...>).",
	"insert into people values (NAME, 0)":           "Failing row contains (<...>).",
	"insert into parts values (NAME)":               "Partition key of the failing row contains (username) = (<n>).",
	"insert into seats values (NAME), (NAME)":       "Key (username)=(<n>) conflicts with existing key (username)=(<n>).",

	"insert into users values (NAME); insert into logins values (NAME); delete from users":     `Key (username)=(<n>) is still referenced from table "logins".`,
	"insert into plain values (NAME), (NAME); create unique index on plain (username)":         "Key (username)=(<n>) is duplicated.",
	"insert into plain values (NAME), (NAME); alter table plain add exclude (username with =)": "Key (username)=(<n>) conflicts with key (username)=(<n>).",
}

// violationMessages returns what PostgreSQL says to a statement for various names, in the layout of the JDBC driver.
func violationMessages(t *testing.T, conn *pgx.Conn, statement string) (messages []string) {
	for _, name := range []string{
		"secret", "", "4711", "secret42", "secret@example.org", "o'secret", `"secret`, ":) secret", ":( secret", "a, secret",
		"Acme (UK). secret", "(a).\nsecret", "a)=(secret", "東京 secret", strings.Repeat("secret ", 60),
	} {
		literal := "'" + strings.ReplaceAll(name, "'", "''") + "'"
		_, err := conn.Exec(t.Context(), strings.ReplaceAll(statement, "NAME", literal))
		var refusal *pgconn.PgError
		require.ErrorAs(t, err, &refusal)
		messages = append(messages, fmt.Sprintf("ERROR: %s\n  Detail: %s", refusal.Message, refusal.Detail))
	}
	return messages
}

func TestViolationsOfOnePostgresConstraintFormOneGroup(t *testing.T) {
	conn, err := pgx.Connect(t.Context(), testpostgres.Need(t))
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), constrainedTables)
	require.NoError(t, err)
	mask := mask.New([]string{"username"})
	each(t, func(t *testing.T, d testDB) {
		s := d.open(t)
		var next int64
		for statement, want := range violations {
			var incidents []deadletter.Incident
			for _, message := range violationMessages(t, conn, statement) {
				incidents = append(incidents, died("orders-dlq", next, func(i *deadletter.Incident) { i.Message = message }))
				next++
			}
			news := add(t, s, incidents...)
			require.Equal(t, 1, len(news), statement)
			require.True(t, news[0].New, "each constraint has its own group")
			_, detail, _ := strings.Cut(news[0].Group.Pattern, "Detail: ")
			require.Equal(t, want, detail)

			for _, i := range incidents {
				deadletter.MaskIncident(mask, &i)
				require.Equal(t, news[0].Group.ID, i.Group)
				if strings.Contains(want, "username") {
					require.NotContains(t, i.Message, "secret")
				}
			}
		}
	})
}
