package precheck

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestUserCommandReceivesRecordToReplayAsJSON(t *testing.T) {
	file := filepath.Join(t.TempDir(), "questions")
	c, err := Start(t.Context(), "tee "+file+` | sed 's/.*/{"ok":true}/'`, time.Minute)
	require.NoError(t, err)
	q := Question{Position: delay.Position{Topic: "a-dlq", Offset: 7}, Record: delay.Outgoing{
		Topic: "a", Value: []byte{0xff}, Headers: []delay.Header{{Key: []byte("type"), Value: []byte("<order>")}},
	}}
	over := make(chan error)
	go func() {
		over <- c.Check(t.Context(), 1, func(int) Question { return q }, func(int, Answer) error { return nil })
	}()
	// Wait for the file, because sed buffers its output until its input ends.
	require.Eventually(t, func() bool { b, _ := os.ReadFile(file); return strings.HasSuffix(string(b), "\n") }, time.Minute, time.Millisecond)
	require.NoError(t, c.in.Close())
	require.NoError(t, <-over)
	c.Close(time.Minute)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	require.JSONEq(t, `{"position":"a-dlq/0/7","topic":"a","key":null,"value":null,"value_base64":"/w==","headers":[{"name":"type","value":"<order>"}]}`, string(text))
}
