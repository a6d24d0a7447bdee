package dlq

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
)

func TestExportChoosesCSVOrJSONByFileExtension(t *testing.T) {
	const csvHead, jsonHead, kept = "position,group,", `{"position":`, "kept"
	for args, want := range map[string]string{
		"x.csv": csvHead, "X.CSV": csvHead, "x.txt -o CSV": csvHead, "x.jsonl": jsonHead, "x.json": jsonHead, "x": jsonHead,
		"x.csv -o json": kept, "x.jsonl -o csv": kept, "x.csv --records": kept, "x.xlsx": kept, "x.csv.gz -o csv": kept,
	} {
		words := strings.Fields(args)
		words[0] = filepath.Join(t.TempDir(), words[0])
		require.NoError(t, os.WriteFile(words[0], []byte(kept), 0o600))

		r := dlq(t, &fakeBackend{incidents: []deadletter.Incident{anIncident(1, time.Hour)}}, append([]string{"export", "--file"}, words...)...)

		require.Equal(t, want == kept, r.Code == command.ExitUsage, "%s: %s", args, r.Stderr)
		written, err := os.ReadFile(words[0])
		require.NoError(t, err)
		require.True(t, strings.HasPrefix(string(written), want), "%s: %s", args, written)
	}
}

func TestSinceFlagAcceptsDate(t *testing.T) {
	d := &fakeBackend{}
	testcli.RequireOK(t, dlq(t, d, "export", "--since", "2020-12-24", "--until", "2020-12-24 10:00"))
	require.True(t, time.Date(2020, 12, 24, 0, 0, 0, 0, time.Local).Equal(d.filters[0].Since))
	require.True(t, time.Date(2020, 12, 24, 10, 0, 0, 0, time.Local).Equal(d.filters[0].Until))
}

func TestSuggestedCommandsHideSecrets(t *testing.T) {
	d := &fakeBackend{err: deadletter.ErrUnknown}
	r := dlq(t, d, "groups", "--set", "dead_letters.data_dir=/x", "--set", "http.token=hunter2")
	require.Contains(t, r.Stderr, "--set dead_letters.data_dir=/x --set 'http.token=***'")
}
