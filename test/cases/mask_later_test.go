package cases

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/service/deadletter"
)

// personal matches the masked values of personalLetter in any spelling.
const personal = `(?i)jane|rgen|marlin`

const maskToken = "an-operators-token-of-some-length"

func (d *dlqCLI) personalLetter(n int, class, message string) *kgo.Record {
	letter := d.paymentLetter(1, n)
	letter.Value = []byte(`{"holder_name":"Jürgen Müller"}`)
	letter.Headers = append(letter.Headers, text("customer", `{"email":"jane@example.com"}`), text("dlq-reason", "NON_RETRYABLE"),
		text("last-error-class", class), text("last-error-msg", message))
	return letter
}

// output runs a command, and returns what it has printed and its exit code.
func (d *dlqCLI) output(line string, flags ...string) (string, int) {
	cmd := d.command(append(strings.Fields(line), flags...)...)
	out, _ := cmd.CombinedOutput() // The callers check the exit code.
	return string(out), cmd.ProcessState.ExitCode()
}

// lists returns what the commands, the console and the API list of all dead letters.
func (d *dlqCLI) lists(service *process, flags ...string) map[string]string {
	shown := map[string]string{}
	for _, line := range []string{"list", "groups -o json", "stats -o json", "export", "replay --dry-run -o json " + d.topic("pay-dlq")} {
		out, code := d.output(line, flags...)
		require.Zero(d.t, code, out)
		shown[line] = out
	}
	for _, path := range []string{"/ui/dead-letters", "/ui/dead-letters-records", "/v1/dead-letters/incidents", "/v1/dead-letters/groups"} {
		shown[path] = service.call(maskToken, path, "")
	}
	return shown
}

func TestMaskedValueIsNotShownInAnotherSpelling(t *testing.T) {
	t.Parallel()
	alerts := make(chan string, 10)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		alerts <- string(body)
	}))
	defer hook.Close()
	d := newDLQCLI(t, "mask: [email, holder_name]", "alerts:", "  webhook: "+hook.URL)
	d.create("pay", "pay-dlq")
	service := d.read("--set", "http.token="+maskToken)
	d.produce(d.personalLetter(0, "NoJürgenMüller", `jane@example.com, JANE%40EXAMPLE.COM or J\u00fcrgen M\u00fcller has no holder-name: Marlin`))
	d.await(1)

	shown := d.lists(service)
	select {
	case shown["alert"] = <-alerts:
	case <-time.After(waitTimeout):
		t.Fatal("no alert")
	}
	at := d.topic("pay-dlq") + "/0/0"
	for _, line := range []string{"list --scan", "groups --scan -o json", "stats --scan", "export --records", "show " + at} {
		shown[line], _ = d.output(line)
	}
	shown["record's page"] = service.call(maskToken, "/ui/dead-letters-record?at="+at, "")
	for place, out := range shown {
		require.NotRegexp(t, personal, out, place)
		require.Contains(t, out, "No***hidden***", place)
	}
	require.NotRegexp(t, personal, service.logText(t)+service.call(maskToken, "/metrics", ""))
	for _, file := range []string{d.file, d.file + "-wal"} {
		stored, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotRegexp(t, personal, string(stored), file)
	}
}

func TestMaskThatIsAddedLaterWithholdsStoredErrors(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("pay", "pay-dlq")
	const bounce = `mail to "jane@example.com" has bounced`
	d.produce(d.personalLetter(0, "shop.BounceError", bounce), d.personalLetter(1, "Unknown Jürgen Müller", "Jürgen Müller is unknown"))
	d.filled(2)

	mask := []string{"--set", "dead_letters.mask=email,holder_name"}
	token := []string{"--set", "http.token=" + maskToken}
	service := d.read(append(token, mask...)...)
	server := append(token, "--server", "http://"+service.listen)
	topic := d.topic("pay-dlq")
	for _, backend := range [][]string{mask, server} {
		for place, out := range d.lists(service, backend...) {
			require.NotRegexp(t, personal+"|bounced", out, place)
			require.Contains(t, out, "BounceError", place)
		}
		for _, line := range []string{"show " + topic + "/0/0", "export --records"} {
			out, _ := d.output(line, backend...)
			require.NotRegexp(t, personal, out, line)
			require.Contains(t, out, "has bounced", line)
		}
		for line, want := range map[string]int{
			"list": 0, "groups": 0, "stats": 0, "export": 0, "discard --dry-run": 0, "discard --yes": 1, "ack": 1, "replay --yes": 1,
		} {
			out, code := d.output(line+" --text example.com "+topic, backend...)
			require.Contains(t, out, "2 dead letters could not be searched", line)
			require.Equal(t, want, code, "%s: %s", line, out)
		}
	}
	for _, path := range []string{"/ui/dead-letters-record?at=", "/v1/dead-letters/incidents/"} {
		page := service.call(maskToken, path+topic+"/0/1", "")
		require.NotRegexp(t, personal, page)
		require.Contains(t, page, "***hidden*** is unknown")
	}
	require.Contains(t, service.call(maskToken, "/ui/dead-letters-records?text=example.com", ""), "2 dead letters could not be searched")
	require.Contains(t, service.call(maskToken, "/ui/dead-letters?text=example.com", ""), "2 error groups could not be searched")

	d.produce(d.personalLetter(2, "shop.BounceError", bounce))
	d.await(3)
	var groups []deadletter.Group
	require.Zero(t, d.ask(&groups, append(mask, "groups")...))
	require.Equal(t, []int64{2, 1}, []int64{groups[0].Open, groups[1].Open}, "no change has touched a withheld error")
	require.Equal(t, `mail to "***hidden***" has bounced`, groups[0].Sample)
	require.Equal(t, []string{"***", deadletter.WithheldError}, []string{groups[1].Class, groups[1].Pattern})
}
