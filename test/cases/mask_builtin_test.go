package cases

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// call requests a path with a token. With a body, it posts JSON.
func (p *process) call(token, path, body string) string {
	t := p.w.t
	t.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.listen+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Less(t, resp.StatusCode, http.StatusMultipleChoices, "%s: %s", path, answer)
	return string(answer)
}

func TestF173CredentialsAreHiddenButReplayed(t *testing.T) {
	t.Parallel()
	const token, login = "an-operators-token-of-some-length", "Bearer swordfish"
	alerts := make(chan string, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		alerts <- string(body)
	}))
	defer hook.Close()
	d := newDLQCLI(t, "allow_edits: true", "alerts:", "  webhook: "+hook.URL)
	d.create("pay", "pay-dlq")
	service := d.read("--set", "http.token="+token)
	for n := range 2 {
		letter := d.paymentLetter(1, n)
		letter.Value = []byte("password=visible")
		letter.Headers = append(letter.Headers, text("Authorization", login), text("dlq-reason", "NON_RETRYABLE"),
			text("last-error-msg", "Max retries exceeded with url: /geo?api_key=marlin (login swordfish was refused)"))
		d.produce(letter)
	}
	d.await(2)

	dlq := d.topic("pay-dlq")
	shown := map[string]string{}
	select {
	case shown["alert"] = <-alerts:
	case <-time.After(waitTimeout):
		t.Fatal("no alert")
	}
	for _, command := range []string{"list -o json", "groups -o json", "list --scan -o json", "show " + dlq + "/0/0", "export --records"} {
		out, err := d.command(strings.Fields(command)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		shown[command] = string(out)
	}
	shown["console"] = service.call(token, "/ui/dead-letters-record?at="+dlq+"/0/0", "")
	for place, out := range shown {
		require.NotRegexp(t, "marlin|swordfish", out, place)
		require.Contains(t, out, "api", place)
	}
	require.Contains(t, shown["export --records"], "password=visible")
	require.NotRegexp(t, "marlin|swordfish", service.logText(t))
	for _, file := range []string{d.file, d.file + "-wal"} {
		stored, err := os.ReadFile(file)
		require.NoError(t, err)
		require.False(t, strings.Contains(string(stored), "marlin") || strings.Contains(string(stored), "swordfish"), file)
	}

	var first struct{ Sent int }
	require.Zero(t, d.ask(&first, "replay", dlq+"/0/0", "--yes"))
	const edit = `{"by": "ann", "filter": {"positions": ["%s/0/1"]}, "edit": {"headers": {"Authorization": "***", "type": "refund"}}}`
	service.call(token, "/v1/dead-letters/replays", fmt.Sprintf(edit, dlq))
	for _, replayed := range d.arrived("pay", 2, waitTimeout) {
		require.Contains(t, replayed.Headers, text("Authorization", login))
	}
}

func TestMaskThatIsSetLaterHidesValueInErrorAndInReplaysFilter(t *testing.T) {
	t.Parallel()
	const card = "4242424242424242"
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	letter := d.paymentLetter(1, 1)
	letter.Value = []byte(`{"card":"` + card + `"}`)
	letter.Headers = append(letter.Headers, text("last-error-msg", card+" is stolen"))
	d.produce(letter)
	d.filled(1)
	replay := d.replayPayments("--field", "card="+card, "--payload", card, "--text", card)
	require.EqualValues(t, 1, replay.Sent)

	service := d.read("--set", "dead_letters.mask=card")
	at := d.topic("pay-dlq") + "/0/0"
	for name, path := range map[string]string{
		"activity": "/ui/dead-letters-history", "error card": "/ui/dead-letters-record?at=" + at,
		"replays": "/v1/dead-letters/replays", "incident": "/v1/dead-letters/incidents/" + at,
	} {
		t.Run(name, func(t *testing.T) {
			page := service.call("", path, "")
			require.False(t, strings.Contains(page, card), "%s shows the card", path)
			require.Contains(t, page, "***", path)
		})
	}
	for _, command := range []string{"replays", "replays -o json", "replays -o csv", "replays show " + replay.ID} {
		out, err := d.command(append(strings.Fields(command), "--set", "dead_letters.mask=card")...).CombinedOutput()
		require.NoError(t, err, "%s", out)
		require.NotContains(t, string(out), card, command)
		require.Contains(t, string(out), "card=***", command)
	}
}
