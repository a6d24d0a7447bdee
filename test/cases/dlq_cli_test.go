package cases

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite" // the store's driver

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// dlqCLI runs scheduler dlq commands against a dlqEnv.
type dlqCLI struct {
	*dlqEnv
	settings string // its configuration
}

func newDLQCLI(t *testing.T, extra ...string) *dlqCLI {
	t.Helper()
	return newDLQCLIOf(t, newDLQEnv(t, extra...))
}

func newDLQCLIOf(t *testing.T, a *dlqEnv) *dlqCLI {
	t.Helper()
	d := &dlqCLI{dlqEnv: a, settings: filepath.Join(t.TempDir(), "dlq.yaml")}
	require.NoError(t, os.WriteFile(d.settings, []byte(a.testEnv.config(freeAddress(t), []string{a.config})), 0o600))
	return d
}

// filled runs the DLQ service until the store has n dead letters, and then stops it.
func (d *dlqCLI) filled(n int) {
	d.t.Helper()
	p := d.read()
	d.await(n)
	p.stop()
}

func (d *dlqCLI) command(args ...string) *exec.Cmd {
	return exec.Command(binary(d.t), slices.Concat([]string{"dlq"}, args, []string{"-c", d.settings})...)
}

// ask runs a command with JSON output, decodes that and returns the exit code.
func (d *dlqCLI) ask(into any, args ...string) (code int) {
	d.t.Helper()
	cmd := d.command(append(args, "-o", "json")...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	if len(out) == 0 {
		require.NoError(d.t, err, "dlq %v: %s", args, said.String())
	}
	require.NoError(d.t, json.Unmarshal(out, into), "dlq %v: %s%s", args, out, said.String())
	if err != nil {
		d.t.Logf("dlq %v: %v: %s%s", args, err, out, said.String())
	}
	return cmd.ProcessState.ExitCode()
}

// replays returns the stored state of all replays, newest first.
func (d *dlqCLI) replays() []deadletter.Replay {
	d.t.Helper()
	d.incidents() // opens the store
	all, err := d.store.Replays(d.t.Context(), 1000)
	require.NoError(d.t, err)
	return all
}

// expireReplays makes the heartbeats of running replays look expired, so that another process may resume them.
func (d *dlqCLI) expireReplays() {
	d.t.Helper()
	db, err := sql.Open("sqlite", d.file+"?_pragma=busy_timeout(10000)")
	require.NoError(d.t, err)
	defer db.Close()
	_, err = db.ExecContext(d.t.Context(), "update replay set alive = 0")
	require.NoError(d.t, err)
}

// writeDeadLetters writes n dead letters for an original topic, each with its number as value.
func (w *testEnv) writeDeadLetters(origin string, n int) {
	w.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{
			Topic: w.topic(origin + "-dlq"), Key: []byte(strconv.Itoa(i % 100)), Value: []byte(strconv.Itoa(i)),
			Headers: []kgo.RecordHeader{
				text("trace", "t"), text("original-topic", w.topic(origin)), text("original-partition", "0"), text("original-offset", strconv.Itoa(i)),
				text("dlq-reason", "NON_RETRYABLE"), text("last-error-class", "java.lang.IllegalStateException"),
			},
		}
	}
	testkafka.ProduceTo(w.t, w.broker, records...)
}

// requireOnce checks that a read_uncommitted consumer of a topic sees each number below n exactly once.
func (w *testEnv) requireOnce(suffix string, n int) {
	w.t.Helper()
	recs := testkafka.ReadOn(w.t, w.broker, w.topic(suffix), n, waitTimeout, 3*time.Second, kgo.FetchIsolationLevel(kgo.ReadUncommitted()))
	require.Equal(w.t, n, len(recs), "records in %s", suffix)
	seen := make([]int, n)
	for _, r := range recs {
		seen[number(w.t, string(r.Value))]++
	}
	for i, times := range seen {
		require.Equal(w.t, 1, times, "record %d of %d", i, n)
	}
}
