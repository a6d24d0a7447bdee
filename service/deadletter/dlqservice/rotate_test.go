package dlqservice

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testpostgres"
)

func TestStoreReconnectsWithRotatedPassword(t *testing.T) {
	server := testpostgres.Own(t)
	admin, err := pgx.Connect(t.Context(), server.URL())
	require.NoError(t, err)
	defer admin.Close(t.Context())
	exec := func(statement string) {
		_, err := admin.Exec(t.Context(), statement)
		require.NoError(t, err)
	}
	exec("create role dlq login password 'hush-1'; create schema dead_letters authorization dlq")
	c := &config.Config{DeadLetters: config.DeadLetters{StoreFile: filepath.Join(t.TempDir(), "store")}}
	write := func(text string) { require.NoError(t, os.WriteFile(c.DeadLetters.StoreFile, []byte(text), 0o600)) }
	address := func(password string) string {
		return "postgres://dlq:" + password + "@" + server.Addr() + "/postgres\n"
	}
	write(address("hush-1"))
	core, logs := observer.New(zap.DebugLevel)
	s, err := openStore(t.Context(), c, 0, zap.New(core))
	require.NoError(t, err)
	defer s.Close()
	reconnect := func() (err error) {
		exec("select pg_terminate_backend(pid, 60000) from pg_stat_activity where usename = 'dlq'")
		for range 5 { // Each pooled connection may fail once.
			if _, err = s.ReadTopics(t.Context()); err == nil {
				break
			}
		}
		return err
	}

	exec("alter role dlq password 'hush-2'")
	err = reconnect()
	require.ErrorContains(t, err, "password authentication failed")
	require.NotContains(t, err.Error(), "hush")
	write(address("hush-2"))
	require.NoError(t, reconnect())

	for text, warning := range map[string]string{
		"":                      "empty",
		"hush-3":                "must be postgres://",
		"postgres://dlq:hush-3": "must be postgres://",
		address("hush-3"):       "password authentication failed", // The file has a password that the server does not have yet.
		strings.Replace(address("hush-2"), "/postgres\n", "/template1", 1): "restart",
	} {
		write(text)
		before := logs.Len()
		require.NoError(t, reconnect(), text)
		require.NoError(t, reconnect(), text)
		warnings := logs.FilterLevelExact(zap.WarnLevel).All()
		require.Contains(t, fmt.Sprint(warnings[len(warnings)-1].ContextMap()), warning)
		require.LessOrEqual(t, logs.Len()-before, 2, "one warning, and that the file is readable again")
	}
	write(address("hush-3"))
	exec("alter role dlq password 'hush-3'")
	require.NoError(t, reconnect())

	proxy := testkafka.NewProxy(t, server.Addr())
	write(strings.Replace(address("hush-3"), server.Addr(), proxy.Addr(), 1))
	require.NoError(t, reconnect())
	require.Contains(t, fmt.Sprint(logs.All()[logs.Len()-1].ContextMap()), proxy.Addr())

	for _, entry := range logs.All() {
		require.NotContains(t, fmt.Sprint(entry.Message, entry.ContextMap()), "hush")
	}
}
