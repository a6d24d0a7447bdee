package deadletter

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
)

// checker writes a shell script to use as a precheck, the command that approves each record of a replay.
func checker(t *testing.T, script string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "check.sh")
	require.NoError(t, os.WriteFile(file, []byte(script), 0o600))
	return "sh " + file
}

func prechecked(t *testing.T, w *replayEnv, command string, patience time.Duration) (Replay, error) {
	t.Helper()
	m := &fakeProcess{}
	o := ReplayerOptions{Batch: 3, Prechecks: true, Patience: patience}
	return NewReplayer(o, w.journal.of(m), w.brokers.as(m), zap.NewNop()).Replay(t.Context(), Request{Precheck: command}, nil)
}

func TestReplaySkipsRecordsThatValidationScriptRejects(t *testing.T) {
	w := newReplayEnv()
	done, err := prechecked(t, w, checker(t, `while read -r line; do
	case "$line" in
	*'"value":"a-dlq/0/4"'*) echo '{"ok":false,"reason":"no \u001b[31mtotal"}' ;;
	*'"position":"a-dlq/0/5"'*) echo '{"ok":false}' ;;
	*) echo '{"ok":true}' ;;
	esac
done`), time.Minute)
	require.NoError(t, err)
	require.Equal(t, []int64{18, 2}, []int64{done.Sent, done.Skipped})
	require.Equal(t, "precheck: no [31mtotal", w.journal.note("a-dlq", 0, 4))
	require.Equal(t, "it did not pass the precheck", w.journal.note("a-dlq", 0, 5))
	require.Equal(t, map[State]int{Replayed: 18, Open: 2}, w.journal.states())
}

func TestReplayStopsIfValidationScriptExitsHangsOrPrintsJunk(t *testing.T) {
	// This script's subshell keeps the pipes open until the test ends. A replay must not wait for them to close.
	hang := `read -r a; (while [ -d "` + t.TempDir() + `" ]; do sleep 1; done); true`
	for _, c := range []struct{ name, script, why string }{
		{"dies", `read -r a; echo '{"ok":true}'; echo "no such schema" >&2; exit 3`, "the precheck exited: exit status 3; stderr: no such schema"},
		{"talks nonsense", `while read -r line; do echo "fine"; done`, `the precheck printed "fine": want {"ok":true}`},
		{"says yes to nobody", `while read -r line; do echo '{}'; done`, `want {"ok":true}`},
		{"hangs", hang, "the precheck does not answer"},
		{"is not there", `exec /nowhere/check`, "the precheck exited: exit status 127"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newReplayEnv()
			patience := time.Minute // long enough for a shell that is slow to start
			if c.name == "hangs" {
				patience = time.Second
			}
			a, err := prechecked(t, w, checker(t, c.script), patience)
			require.ErrorContains(t, err, c.why)
			require.Equal(t, ReplayStopped, a.State)
			require.Equal(t, a.Selected, a.Sent+a.Left)
			require.Len(t, w.brokers.arrived, int(a.Sent))
		})
	}
}

func TestReplayWithValidationScriptIsRefusedUnlessEnabled(t *testing.T) {
	w := newReplayEnv()
	p, _ := w.process(0)
	_, err := p.Replay(t.Context(), Request{Precheck: "true"}, nil)
	require.ErrorIs(t, err, ErrRequest)
	require.Empty(t, w.journal.replays)
}
