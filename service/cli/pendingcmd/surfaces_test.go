package pendingcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/console/records"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pendingapi"
	"delay-scheduler/service/pendingapi/pendingservice"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }

// surfaces is a fixture that serves the same three pending records through the CLI, the HTTP API and the console.
type surfaces struct {
	t       *testing.T
	broker  testkafka.Broker
	brokers string
	api     http.Handler
	console *webtest.Client
}

func newSurfaces(t *testing.T) *surfaces {
	t.Helper()
	b, c := testkafka.Fake(t), config.Default()
	c.Kafka.Brokers = b.Addrs()
	b.CreateTopic("orders-delay", 1, nil)
	for _, r := range []struct {
		key, target string
		hours       int
	}{{"a,b", "orders", 1}, {"0xff", "mails", 72}, {"\xff", "bills", 240}} {
		value := fmt.Appendf(nil, `{"to": {"topic": %q}, "hours": %d, "note": "a,b"}`, r.target, r.hours)
		testkafka.Produce(t, b, &kgo.Record{Topic: "orders-delay", Key: []byte(r.key), Value: value, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte(r.target)},
			{Key: "delay-ms", Value: []byte(strconv.Itoa(r.hours * 3_600_000))},
			{Key: "delay-name", Value: []byte(r.target)},
		}})
	}
	service := pendingservice.New(c, zap.NewNop())
	t.Cleanup(func() { require.NoError(t, service.Close(context.Background())) })
	server := pendingapi.New(service, pendingapi.Options{Admits: func(*http.Request) bool { return true }}, zap.NewNop())
	return &surfaces{
		t: t, broker: b, brokers: strings.Join(b.Addrs(), ","), api: apitest.Described(t, apitest.Load(t, api.OpenAPI(), "/v1"), server),
		console: webtest.Operator(t, records.Routes(service, scopetest.New(time.Now()))),
	}
}

func (s *surfaces) cli(args ...string) string {
	var out strings.Builder
	root := command.Root(&cobra.Command{Use: "scheduler"})
	root.SetOut(&out)
	root.SetErr(&out)
	root.AddCommand(New())
	command.Execute(s.t.Context(), root, slices.Concat([]string{"pending"}, args, []string{"--brokers", s.brokers}), &out)
	return out.String()
}

func (s *surfaces) request(method, path string, body map[string]any) string {
	text, err := json.Marshal(body)
	require.NoError(s.t, err)
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(s.t.Context(), method, "/v1"+path, strings.NewReader(string(text)))
	r.Header.Set("Content-Type", "application/json")
	s.api.ServeHTTP(w, r)
	return w.Body.String()
}

// search filters by one field in the CLI, the API and the console, and returns their outputs. field is the API's name for it.
func (s *surfaces) search(field, value string) map[string]string {
	name, inBody := strings.TrimSuffix(field, "s"), any(value)
	if name != field {
		inBody = []string{value}
	}
	form := url.Values{name: {value}}
	if field == "key_hex" {
		form = url.Values{"key": {value}, "hex": {"1"}}
	}
	return map[string]string{
		"command": s.cli("list", "--"+strings.ReplaceAll(name, "_", "-"), value),
		"query":   s.request(http.MethodGet, "/pending?"+url.Values{field: {value}}.Encode(), nil),
		"body":    s.request(http.MethodPost, "/pending/cancel", map[string]any{"by": "test", "dry_run": true, "filter": map[string]any{field: inBody}}),
		"console": s.console.Partial("pending?" + form.Encode()).Text(),
	}
}

// offsets returns the distinct offsets of the records in an output, concatenated: "02" means offsets 0 and 2.
func offsets(output string) string {
	var found []string
	for _, m := range regexp.MustCompile(`orders-delay/0/(\d)\b`).FindAllStringSubmatch(output, -1) {
		found = append(found, m[1])
	}
	slices.Sort(found)
	return strings.Join(slices.Compact(found), "")
}

func TestFiltersAgreeInCLIAPIAndConsole(t *testing.T) {
	s, inTwoDays := newSurfaces(t), time.Now().Add(48*time.Hour).UTC()
	for _, c := range [][3]string{
		{"due_before", "1w", "01"},
		{"due_before", "2 days", "0"},
		{"due_before", "P2D", "0"},
		{"due_before", "in 2h", "0"},
		{"due_before", strconv.FormatInt(inTwoDays.UnixMilli(), 10), "0"},
		{"due_before", inTwoDays.Format("2006-01-02 15:04 UTC"), "0"},
		{"due_before", "2999-01-01", "012"},
		{"due_from", "NOW", "012"},
		{"due_from", "-1w", "012"},
		{"due_from", "1969-12-31", "012"},
		{"key", "a,b", "0"},
		{"key", "0xff", "1"},
		{"key_hex", "0xFF", "2"},
		{"key_hex", "ff", "2"},
		{"targets", "orders,bills", "02"},
		{"targets", "orders, mai*", "01"},
		{"sources", "orders-delay,orders-*", "012"},
		{"fields", "to.topic=mails", "1"},
		{"fields", "to.topic=mail", ""},
		{"fields", "to.topic=mails,bills", ""},
		{"fields", "hours=240", "2"},
		{"fields", "note=a,b", "012"},
		{"headers", "target-topic=orders", "0"},
		{"payload", "ills", "2"},
	} {
		for surface, output := range s.search(c[0], c[1]) {
			t.Run(fmt.Sprint(surface, c), func(t *testing.T) { require.Equal(t, c[2], offsets(output), output) })
		}
	}
}

func TestCLIAPIAndConsoleExplainInvalidFiltersAlike(t *testing.T) {
	s := newSurfaces(t)
	for _, c := range [][3]string{
		{"due_before", "soon", "duration from now"},
		{"due_before", "5M", "m for minutes"},
		{"due_before", "0001-01-01T00:00:00Z", "1970"},
		{"key_hex", "0xf", "pairs of hexadecimal digits"},
		{"targets", "a/b", "topic name"},
		{"targets", ",", "topic name"},
	} {
		for surface, output := range s.search(c[0], c[1]) {
			t.Run(fmt.Sprint(surface, c), func(t *testing.T) {
				require.Regexp(t, `is \\?"`+c[1]+`\\?".*`+c[2], output)
				require.Empty(t, offsets(output))
			})
		}
	}
}

func TestCommandsRefuseContentFiltersThatCouldSelectMore(t *testing.T) {
	s := newSurfaces(t)
	for says, flags := range map[string][]string{
		"must be PATH=VALUE":                             {"--field", ""},
		"has an empty value":                             {"--header", "target-topic="},
		"it is empty: give a value, or remove --payload": {"--payload", ""},
		"--payload":                                      {"--payload", "orders", "--payload", "a"},
		"exclude each other":                             {"--field", "hours=1", "--all"},
	} {
		require.Contains(t, s.cli(append([]string{"cancel", "--yes", "--source", "orders-delay"}, flags...)...), says)
	}
	require.Equal(t, "012", offsets(s.cli("list")))
}

func TestDueTimesParseInCLIAPIAndConsole(t *testing.T) {
	s := newSurfaces(t)
	for _, due := range []string{"1w", "in 2h", "2999-01-01 10:00", "32472144000000"} {
		require.Equal(t, "012", offsets(s.cli("reschedule", "--all", "--dry-run", "--at", due)), due)
		require.Equal(t, "012", offsets(s.request(http.MethodPost, "/pending/reschedule", map[string]any{"by": "test", "all": true, "dry_run": true, "due": due})), due)
		require.Equal(t, "012", offsets(s.console.Partial("pending-change?action=reschedule&matching=1&due="+url.QueryEscape(due)).Text()), due)
	}
	require.Equal(t, "012", offsets(s.request(http.MethodPost, "/pending/reschedule", map[string]any{"by": "test", "all": true, "dry_run": true, "delay": "1w"})))
}

// If --target a,b were read as a list, a script that passes one by mistake would cancel or release records.
func TestCancelAndReleaseRefuseCommaSeparatedTargets(t *testing.T) {
	s := newSurfaces(t)
	for _, value := range []string{"orders,bills", "orders,", " orders"} {
		for _, action := range []string{"cancel", "release"} {
			require.Contains(t, s.cli(action, "--yes", "--target", "mails", "--target", value), "write --target orders")
		}
	}
	require.Equal(t, "012", offsets(s.cli("list")))
}

func TestRescheduleBeyondMaxDelayIsRefusedBeforeItsQuestion(t *testing.T) {
	out := newSurfaces(t).cli("reschedule", "--all", "--delay", "100d")
	require.Contains(t, out, "3 of the 3 matches will be refused, because the new time is more than max_delay (90d) after")
	require.NotContains(t, out, "--yes")
}
