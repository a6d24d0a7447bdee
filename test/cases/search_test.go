package cases

import (
	"encoding/json"
	"html"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
)

// searcher looks for records through the command line, the HTTP API and the console of one scheduler.
type searcher struct {
	*process

	file string
}

// run returns a command's standard output, its standard error and its exit code.
func (s *searcher) run(args ...string) (stdout, stderr string, code int) {
	var said strings.Builder
	cmd := exec.CommandContext(s.w.t.Context(), binary(s.w.t), append(args, "-c", s.file)...)
	cmd.Stderr = &said
	out, _ := cmd.Output() // The exit code is returned.
	return string(out), said.String(), cmd.ProcessState.ExitCode()
}

func (s *searcher) ok(args ...string) string {
	s.w.t.Helper()
	stdout, stderr, code := s.run(args...)
	require.Zero(s.w.t, code, "%v: %s%s", args, stdout, stderr)
	return stdout
}

// says waits until a path of the API or the console has a text. A busy machine may answer with a timeout at first.
func (s *searcher) says(path, want string) {
	s.w.t.Helper()
	var body []byte
	require.Eventually(s.w.t, func() bool {
		req, err := http.NewRequestWithContext(s.w.t.Context(), http.MethodGet, "http://"+s.listen+path, nil)
		if err != nil {
			return false
		}
		req.Header.Set("HX-Request", "true")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, _ = io.ReadAll(resp.Body) // A short body does not have the text.
		return strings.Contains(html.UnescapeString(string(body)), want)
	}, waitTimeout, 100*time.Millisecond, "%s lacks %q: %s", path, want, lazy(func() any { return string(body) }))
}

func TestSearchByRecordKeySaysWhyNothingMatched(t *testing.T) {
	t.Parallel()
	d := newDLQEnv(t, "enabled: true")
	w, source := d.testEnv, d.topic("delay")
	w.create("delay", "a", "dlq")
	sent, dead, waiting := w.later("a", 0), w.record("delay", "a", text("delay-ms", "soon")), w.later("a", 3_600_000)
	sent.Key, dead.Key, waiting.Key = []byte("0xff00"), []byte("\xfe"), []byte("\xff\x00")
	waiting.Headers = append(waiting.Headers, text("delay-name", "\x01 x"))
	w.produce(sent, dead, waiting)
	s := &searcher{process: w.start(d.config), file: filepath.Join(t.TempDir(), "cli.yaml")}
	require.NoError(t, os.WriteFile(s.file, []byte(w.config(s.listen, []string{d.config})), 0o600))
	w.awaitCommitSum(2)
	d.await(1)
	explains := func(query url.Values, want string) {
		t.Helper()
		args := []string{"pending", "list"}
		for name := range query {
			args = append(args, "--"+strings.ReplaceAll(name, "_", "-"), query.Get(name))
		}
		require.Contains(t, s.ok(args...), want)
		s.says("/v1/pending?"+query.Encode(), want)
		s.says("/ui/pending?"+query.Encode(), want)
	}

	row := regexp.MustCompile(`  +`).Split(strings.Split(s.ok("pending", "list"), "\n")[1], -1)
	key, name := row[5], row[6]
	require.Equal(t, []string{"hex:ff00", "hex:012078"}, []string{key, name})
	explains(url.Values{"key": {key}, "due_before": {"1m"}}, source+"/0/2 has this key: it is pending, but does not match the filter on due time")
	explains(url.Values{"key": {"0xff00"}}, source+"/0/0 has this key: it was delivered or dead-lettered")
	explains(url.Values{"key": {"typo"}}, "No record with this key was seen. Searched all 3 offsets")

	// The printed key and name cancel the record, and a key that only looks like hexadecimal stays text.
	_, note, code := s.run("send", "--topic", source, "--key", key, "--cancel", name)
	require.Zero(t, code, note)
	require.Contains(t, note, "--key hex:ff00 is a printed form")
	s.ok("send", "--topic", source, "--target", w.topic("a"), "--delay", "1h", "--key", "0xfe", "x")
	keys := map[string]int{}
	for _, r := range testkafka.ReadAll(t, w.broker, source, 5, waitTimeout) {
		keys[string(r.Key)]++
	}
	require.Equal(t, map[string]int{"0xff00": 1, "\xfe": 1, "\xff\x00": 2, "0xfe": 1}, keys)
	w.awaitCommitSum(4)
	cancelled := "it was cancelled by " + source + "/0/3"
	explains(url.Values{"name": {name}}, cancelled)
	require.Contains(t, s.ok("pending", "show", "--key", key), cancelled)
	stdout, _, code := s.run("pending", "cancel", "--name", name, "-y", "-o", "json")
	var report struct{ Summary pending.Summary }
	require.NoError(t, json.Unmarshal([]byte(stdout), &report))
	require.Equal(t, 1, code)
	require.Equal(t, pending.StateCancelled, report.Summary.Miss.Records[0].Record.State)

	require.Contains(t, s.ok("dlq", "list", "--key", "hex:fe"), "  hex:fe  ")
	const excluded = "1 dead letter has this key, but it does not match the filter on state"
	stdout, note, code = s.run("dlq", "list", "--key", "hex:fe", "--state", "resolved", "-o", "json")
	require.True(t, code == 0 && json.Valid([]byte(stdout)), stdout)
	require.Contains(t, note, excluded)
	s.says("/v1/dead-letters/incidents?key=hex:fe&states=resolved", excluded)
	s.says("/ui/dead-letters-records?key=hex:fe&state=resolved", excluded)
}
