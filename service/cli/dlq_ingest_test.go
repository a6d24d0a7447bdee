package cli

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/deadletter"
)

func TestDLQCommandsWarnIfStoreLagsBehindTopics(t *testing.T) {
	t.Parallel()
	brokers, data := broker(t, "orders", "orders-dlq"), t.TempDir()
	listen, err := port.Free()
	require.NoError(t, err)
	file := testcli.File(t, "c.yaml", fmt.Sprintf("kafka: {brokers: [%q]}\nhttp: {listen: %q, token: a-token-for-this-test}\ndead_letters: {data_dir: %q}", brokers, listen, data))
	direct, remote := "", " --server http://"+listen
	dlq := func(args string) testcli.Result {
		return scheduler(t, append(strings.Fields("dlq "+args), "-c", file)...)
	}
	get := func(path string) (http.Header, string) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+listen+path, nil)
		require.NoError(t, err)
		r.Close = true
		r.Header.Set("Authorization", "Bearer a-token-for-this-test")
		response, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		return response.Header, string(body)
	}
	deadLetter := func() {
		produceTo(t, brokers, &kgo.Record{Topic: "orders-dlq", Headers: []kgo.RecordHeader{{Key: "original-topic", Value: []byte("orders")}}})
	}
	awaitComplete := func(n int) {
		require.Eventually(t, func() bool {
			r := dlq("list -o csv" + remote)
			return r.Stderr == "" && strings.Count(r.Stdout, "orders-dlq/") == n
		}, testTimeout, 200*time.Millisecond)
		require.Empty(t, testcli.RequireOK(t, dlq("groups")).Stderr)
		header, _ := get("/v1/dead-letters/groups")
		require.Empty(t, header.Values("Dead-Letters-Warning"))
	}
	service := start(t, "dlq", "run", "-c", file)
	deadLetter()
	awaitComplete(1)
	group := testcli.Parse[[]deadletter.Group](t, dlq("groups -o json"))[0].ID
	testcli.RequireOK(t, dlq("discard orders-dlq/0/0"))

	db, err := sql.Open("sqlite", filepath.Join(data, "dead-letters.db")+"?_pragma=busy_timeout(60000)")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "create trigger broken before insert on incident begin select raise(abort, 'no room'); end")
	require.NoError(t, err)
	deadLetter()
	require.Eventually(t, func() bool { return strings.Contains(dlq("groups"+remote).Stderr, "no room") }, testTimeout, 200*time.Millisecond)

	header, _ := get("/v1/dead-letters/groups")
	require.Contains(t, header.Get("Dead-Letters-Warning"), "no room")
	_, body := get("/v1/dead-letters/ingest")
	require.Contains(t, body, `"failing"`)
	commands := []string{
		"groups", "groups -o json", "list -o json", "show orders-dlq/0/0", "stats -o json", "export", "replays -o json",
		"replay orders-dlq --again --dry-run -o json", "ack orders-dlq -o json", "silence --for 1h " + string(group),
	}
	t.Run("commands", func(t *testing.T) {
		for _, command := range commands {
			for via, want := range map[string]string{direct: "has not read 1 offset of orders-dlq", remote: "no room"} {
				t.Run(command, func(t *testing.T) {
					t.Parallel()
					r := testcli.RequireOK(t, dlq(command+via))
					require.Regexp(t, "warning: dead letters (are|may be) missing from this answer", r.Stderr)
					require.Contains(t, r.Stderr, want)
					if strings.HasSuffix(command, "json") {
						require.True(t, json.Valid([]byte(r.Stdout)), r.Stdout)
					}
					if command == "groups" {
						require.Contains(t, r.Stdout, "No open error groups")
						require.Contains(t, r.Stdout, "The store may be incomplete")
					}
				})
			}
		}
	})

	_, err = db.ExecContext(t.Context(), "drop trigger broken")
	require.NoError(t, err)
	awaitComplete(2)

	require.Zero(t, service.stop())
	deadLetter()
	require.Contains(t, testcli.RequireOK(t, dlq("groups")).Stderr, "has not read 1 offset of orders-dlq")
	require.Empty(t, testcli.RequireOK(t, dlq("groups --scan")).Stderr)
}
