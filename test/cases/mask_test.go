package cases

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestMaskedErrorIsHiddenInCommandsAndAlerts(t *testing.T) {
	t.Parallel()
	alerts := make(chan string, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		alerts <- string(body)
	}))
	defer hook.Close()
	const mask = "dead_letters.mask=last-error-msg,last-error-class"
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	letter := func(reason string) *kgo.Record {
		return d.record("pay-dlq", "", text("original-topic", d.topic("pay")), text("dlq-reason", reason),
			text("last-error-class", "secretError"), text("last-error-msg", "a secret diagnosis"),
			text("dlq-detail", "secretError: a secret diagnosis"), text("error-stack", "secretError: a secret diagnosis\n\tat Pay.run"))
	}
	d.produce(letter("NON_RETRYABLE"))
	d.filled(1) // It is stored without the mask.

	d.config += "\n  mask: [last-error-msg, last-error-class]\n  alerts:\n    webhook: " + hook.URL
	service := d.read()
	d.produce(letter("MAX_RETRY_EXCEEDED"))
	select {
	case alert := <-alerts:
		require.NotContains(t, alert, "secret")
	case <-time.After(waitTimeout):
		t.Fatal("no alert")
	}
	dlq := d.topic("pay-dlq")
	for _, backend := range [][]string{{"--set", mask}, {"--set", mask, "--scan"}, {"--server", "http://" + service.listen}} {
		for _, args := range [][]string{{"list"}, {"groups"}, {"stats"}, {"show", dlq + "/0/0"}, {"replay", dlq, "--dry-run"}} {
			out, err := d.command(append(append(args, "-o", "json"), backend...)...).CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Contains(t, string(out), "***", "%v %v", args, backend)
			require.NotContains(t, string(out), "secret", "%v %v", args, backend)
		}
	}
}
