package cli

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
)

func TestExplainEscapesHeaders(t *testing.T) {
	for _, name := range []string{"target-topic", "delay-ms", "deliver-at", "next-retry-time", "retry-count", "origin-time", "delay-id", "delay-hops"} {
		for _, topic := range []string{"orders-delay", "orders-retry"} {
			args := []string{"explain", "--topic", topic, "--header-binary", name + "=" + hex.EncodeToString([]byte(testcli.ControlText))}
			for _, output := range []string{"table", "json"} {
				r := scheduler(t, append(args, "-o", output)...)
				require.NotEqual(t, command.ExitUsage, r.Code, r.Stderr)
				testcli.RequirePrintable(t, r.Stdout)
				testcli.RequirePrintable(t, r.Stderr)
			}
		}
	}
}

func TestSendOutputEscapesControlCharacters(t *testing.T) {
	at := time.Now()
	sent := admin.SendResult{Written: 1, Trouble: testcli.ControlText, Missing: 1, Target: "orders", Records: []admin.Sent{{
		ID: "orders-delay/0/1/2", Arrival: &admin.Arrival{Topic: "orders-dlq", At: at, Refused: &admin.Refused{Reason: testcli.ControlText, Detail: strings.Repeat(testcli.ControlText, 1000)}},
	}}}
	for _, output := range []string{"table", "json"} {
		var b bytes.Buffer
		require.NoError(t, printSend(&b, sent, admin.SendOptions{Wait: true}, output))
		testcli.RequirePrintable(t, b.String())
	}
}

func TestOffsetsAndHealthEscapeUntrustedText(t *testing.T) {
	p := admin.PartitionOffsets{Topic: "orders-delay", Problem: testcli.ControlText, Encoding: testcli.ControlText, PendingExceptions: 1}
	var b bytes.Buffer
	require.NoError(t, printOffsets(&b, config.Default(), []admin.PartitionOffsets{p}, time.Now()))
	testcli.RequirePrintable(t, b.String())

	answer := fmt.Sprintf(`{"ready": true, "degraded_parts": 1, "degraded": [{"reason": %q, "subject": %q, "detail": %q}]}`, "x", `\x1b[2J`, "a")
	answer = strings.ReplaceAll(answer, `\\x1b`, `\u001b`)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(answer)) }))
	defer server.Close()
	for _, output := range []string{"table", "json"} {
		r := testcli.RequireOK(t, scheduler(t, "health", "--url", server.URL, "-o", output))
		testcli.RequirePrintable(t, r.Stdout)
		require.Contains(t, r.Stdout, `\u001b[2J`)
	}
}

func TestErrorOutputEscapesControlCharacters(t *testing.T) {
	r := scheduler(t, "run", "--set", "log.level="+testcli.ControlText, "--brokers", testcli.ControlText)

	require.Equal(t, command.ExitUsage, r.Code)
	testcli.RequirePrintable(t, r.Stderr)
	r = scheduler(t, "explain", testcli.ControlText+"/0/0", "--brokers", "127.0.0.1:1")
	testcli.RequirePrintable(t, r.Stderr)
}
