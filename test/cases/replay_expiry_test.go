package cases

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

func TestKilledReplayWithExpiredCommitsNeedsAgain(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	d.writeDeadLetters("pay", 3)
	tokenFile := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(tokenFile, []byte("the-token-of-the-expiry-test"), 0o600))
	token := "--set=http.token_file=" + tokenFile
	service := d.read(token)
	d.await(3)
	// This is the store after a kill between the first transaction and its journal entry.
	const id = "20200101-0000-aaaaa"
	_, err := d.store.Begin(t.Context(), id, deadletter.Request{}, 3)
	require.NoError(t, err)
	first := d.record("pay", "")
	first.Value = []byte("0")
	testkafka.Produce(t, d.broker, first)
	db, err := sql.Open("sqlite", d.file+"?_pragma=busy_timeout(10000)")
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), "update replay set began = ?1, alive = ?1", time.Now().AddDate(0, 0, -8).UnixMilli())
	require.NoError(t, errors.Join(err, db.Close()))

	server := "--server=http://" + service.listen
	for _, args := range [][]string{{"--resume", id}, {"--resume", id, server}, {d.topic("pay-dlq")}, {d.topic("pay-dlq"), server}} {
		out, err := d.command(append([]string{"replay", "--yes", token}, args...)...).CombinedOutput()
		require.Error(t, err, "%v: %s", args, out)
		require.Contains(t, string(out), "offsets.retention.minutes")
		require.Contains(t, string(out), "--resume "+id+" --again")
		require.NotContains(t, string(out), "no record was lost or sent twice")
	}
	require.Zero(t, d.ask(new(any), "resolve", d.topic("pay-dlq")+"/0/0", "--yes"))
	var done deadletter.Replay
	d.ask(&done, "replay", "--resume", id, "--again", "--yes", server, token)
	require.Equal(t, deadletter.ReplayDone, done.State)
	d.requireOnce("pay", 3)
}
