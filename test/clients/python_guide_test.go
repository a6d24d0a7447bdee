//go:build clients

package clients

import (
	"crypto/rand"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/base/version"
	"delay-scheduler/internal/testing/port"
	"delay-scheduler/internal/testing/testkafka"
)

func TestPythonLibraryInstallsFromAGitURL(t *testing.T) {
	guide, err := os.ReadFile(pythonGuide)
	require.NoError(t, err)
	install := regexp.MustCompile(`pip install .*`).FindString(string(guide))
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir+"/repository/clients/python", os.DirFS(root+"/clients/python")))

	cmd := exec.CommandContext(t.Context(), "bash", "-euc", `
git -C repository init -q
git -C repository add .
git -C repository -c user.name=test -c user.email=test@example.com commit -qm library
REPOSITORY=file://$PWD/repository
COMMIT=$(git -C repository rev-parse HEAD)
python3 -m venv venv
. venv/bin/activate
`+install+`
rm -rf repository
python -c 'from delay_scheduler import DelayProducer, testing'
pip show delay-scheduler`)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL="+os.DevNull, "PYTHONPATH=")
	output, err := cmd.CombinedOutput()

	require.NoError(t, err, "%s", output)
	require.Contains(t, string(output), "\nVersion: "+version.Release+"\n")
}

// With librdkafka's default timeout, these programs would outlast patience.
func TestPythonExamplesFailWhileKafkaIsDown(t *testing.T) {
	t.Parallel()
	down, err := port.Free()
	require.NoError(t, err)
	examples := map[string]string{"orders.py": "", "reminders.py": `asyncio.run(schedule("user-1", 5))`}
	ended := make(chan outcome, len(examples))
	for name, call := range examples {
		dir := t.TempDir()
		program := strings.ReplaceAll(pythonExample(t, name).text, "localhost:9092", down) + call
		launch(t, name, dir, runnable["python"](t, dir, program), ended)
	}
	for range examples {
		o := <-ended
		require.Regexp(t, `KafkaException.*_MSG_TIMED_OUT`, o.output, o.name)
	}
}

func TestRetryGuideReadsEveryFormOfRetryAfter(t *testing.T) {
	// Each payment is the status and the header with which the provider answers it.
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		payment, _ := io.ReadAll(r.Body)
		status, header, _ := strings.Cut(string(payment), " ")
		code, _ := strconv.Atoi(status)
		w.Header().Set("Retry-After", header)
		w.WriteHeader(code)
	}))
	t.Cleanup(server.Close)
	name := "charges" + strings.ToLower(rand.Text()[:10])
	c := charges{Cluster: starterBroker(t), topic: name, group: name, url: server.URL}
	createBusinessTopics(c.Cluster, name, name)
	date := time.Now().UTC().Truncate(time.Second).Add(time.Hour)
	var payments []*kgo.Record
	for form, headers := range map[string][]string{
		"seconds": {"120"},
		"date":    {date.Format(http.TimeFormat), date.Format("Monday, 02-Jan-06 15:04:05 GMT"), date.Format(time.ANSIC)},
		"ignored": {"", "soon", "-5", "²", strings.Repeat("9", 30), "Mon, 32 Jan 2035 00:00:00 GMT", "Wed, 01 Jan 2020 00:00:00 GMT"},
	} {
		for _, header := range headers {
			for _, status := range []string{"429 ", "503 "} {
				payments = append(payments, &kgo.Record{Topic: name, Key: []byte(form), Value: []byte(status + header)})
			}
		}
	}
	testkafka.Produce(t, c, payments...)
	t.Setenv("TZ", "JST-9") // A date without a zone is GMT all the same.

	c.inPython(t)

	for _, r := range testkafka.ReadAll(t, c, name+"-retry", len(payments), patience) {
		payment := string(r.Value)
		require.Contains(t, string(value(r, "last-error-class")), "TemporaryError", payment)
		millis := string(value(r, "delay-ms"))
		switch string(r.Key) {
		case "seconds":
			require.Equal(t, "120000", millis, payment)
		case "date":
			delay, err := time.ParseDuration(millis + "ms")
			require.NoError(t, err, payment)
			require.GreaterOrEqual(t, delay, time.Until(date), payment)
			require.LessOrEqual(t, delay, time.Hour, payment)
		default:
			require.Empty(t, millis, payment)
		}
	}
}
