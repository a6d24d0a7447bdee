package dlq

import (
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/recordview"
)

func TestGroupsCommandPrintsTableAndNextSteps(t *testing.T) {
	r := testcli.RequireOK(t, dlq(t, &fakeBackend{groups: someGroups(time.Now())}, "groups", "-c", testcli.File(t, "x.yaml", "{}")))

	out := strings.ReplaceAll(r.Stdout, argumentAfter(t, r.Stdout, "-c "), "x.yaml")
	requireTable(t, `
GROUP     STATE  OPEN  LAST HOUR  KEYS  FIRST    LAST     TOPIC
3f2a91c0  open   214   180        201   3h ago   12s ago  payments-dlq
  TimeoutException: no answer from <address> after <n> ms (MAX_RETRY_EXCEEDED)
9b1c07de  acked  12    0          1     26h ago  25h ago  orders-dlq
  delay-ms is <text>: want digits (MALFORMED_HEADER)
  ann: OPS-1204

226 dead letters open in 2 groups. Next steps, for example for 3f2a91c0:

  list records          scheduler dlq list 3f2a91c0 -c x.yaml
  acknowledge           scheduler dlq ack 3f2a91c0 --note ... -c x.yaml
  replay after the fix  scheduler dlq replay 3f2a91c0 -c x.yaml
`, out)
}

func TestNextStepsKeepTheFilterOfGroups(t *testing.T) {
	out := testcli.RequireOK(t, dlq(t, &fakeBackend{groups: someGroups(time.Now())}, "groups", "--key", "order-1", "--since", "1h")).Stdout
	require.Contains(t, out, "dlq list 3f2a91c0 --key order-1 --since 1h\n")
	require.Contains(t, out, "dlq replay 3f2a91c0 --key order-1 --since 1h\n")
}

// argumentAfter returns the first word that follows text.
func argumentAfter(t *testing.T, in, text string) string {
	t.Helper()
	_, rest, found := strings.Cut(in, text)
	require.True(t, found, in)
	return strings.Fields(rest)[0]
}

func TestSummaryLineLeavesOutResolvedErrorGroups(t *testing.T) {
	groups := someGroups(time.Now())
	groups[1].State, groups[1].Open, groups[1].Reason = deadletter.GroupResolved, 0, ""

	r := testcli.RequireOK(t, dlq(t, &fakeBackend{groups: groups}, "groups", "--all"))

	require.Contains(t, r.Stdout, "214 dead letters open in 1 group.")
	require.Contains(t, r.Stdout, "  delay-ms is <text>: want digits\n", "other frameworks give no reason")
}

func TestCommandMatchingNoDeadLetterSuggestsListingErrorGroups(t *testing.T) {
	const help = "scheduler dlq groups --all --brokers a:1 lists all error groups"
	for _, args := range []string{"list payments", "replay payments --yes", "replay payments --dry-run", "resolve payments --yes"} {
		require.Contains(t, testcli.RequireOK(t, dlq(t, &fakeBackend{}, append(strings.Fields(args), "--brokers", "a:1")...)).Stdout, help, args)
	}
	closed := &fakeBackend{plan: deadletter.Plan{Taken: 3}}
	require.NotContains(t, testcli.RequireOK(t, dlq(t, closed, "replay", "payments-dlq", "--yes")).Stdout, "lists all error groups")
}

func TestErrorGroupTableIsAtMost100CharactersWide(t *testing.T) {
	groups := someGroups(time.Now())
	groups[0].Pattern = strings.Repeat("a message that goes on and on ", 100)
	groups[1].Pattern = strings.Repeat("x", 5000)
	t.Setenv("COLUMNS", "200")

	r := testcli.RequireOK(t, dlq(t, &fakeBackend{groups: groups}, "groups"))

	for line := range strings.Lines(r.Stdout) {
		require.LessOrEqual(t, utf8.RuneCountInString(line), 100+1, line)
	}
}

func TestErrorSummaryOmitsJavaPackageAndEmptyFields(t *testing.T) {
	require.Equal(t, "ConnectException: refused (NON_RETRYABLE)", cause("NON_RETRYABLE", "java.net.ConnectException", "refused"))
	require.Equal(t, "ConnectException: refused", cause("", "java.net.ConnectException", "refused"), "other frameworks give no reason")
	require.Equal(t, "LOOP", cause("LOOP", "", ""))
}

func TestListPrintsOneLinePerRecord(t *testing.T) {
	null, binary := anIncident(41, 3*time.Minute), anIncident(7, 50*time.Hour)
	null.Key, null.Attempts, null.State = nil, -1, deadletter.Replayed
	binary.Key, binary.Message, binary.Class, binary.Detail = []byte{0, 0, 0, 42}, "", "", "delay-ms is 1e3"

	r := testcli.RequireOK(t, dlq(t, &fakeBackend{incidents: []deadletter.Incident{anIncident(42, 12500*time.Millisecond), null, binary}}, "list", "3f2a"))

	requireTable(t, `
RECORD             DIED     STATE     KEY           TRIES  ERROR
payments-dlq/0/42  12s ago  open      order-17      5      TimeoutException: no answer from 10.0.0.7:443 after 3000 m...
payments-dlq/0/41  3m ago   replayed  <null>        ?      TimeoutException: no answer from 10.0.0.7:443 after 3000 m...
payments-dlq/0/7   2d ago   open      hex:0000002a  5      delay-ms is 1e3 (MAX_RETRY_EXCEEDED)

  show details  scheduler dlq show payments-dlq/0/42
`, r.Stdout)
}

func TestListSaysWhenOutputIsTruncated(t *testing.T) {
	d := &fakeBackend{}
	for i := range int64(2100) {
		d.incidents = append(d.incidents, anIncident(2100-i, time.Minute))
	}

	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "list", "3f2a")).Stdout, "the newest 50 of 2100: --limit 0 lists all")
	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "list", "--text", "order")).Stdout, "the newest 50, and there are more: --limit 0 lists all")
	all := testcli.RequireOK(t, dlq(t, d, "list", "3f2a", "--limit", "0", "-o", "csv")).Stdout
	require.Equal(t, 2101, strings.Count(all, "\n"))
	var l deadletter.Listing
	require.NoError(t, json.Unmarshal([]byte(testcli.RequireOK(t, dlq(t, d, "list", "--limit", "1500", "-o", "json")).Stdout), &l))
	require.Len(t, l.Incidents, 1500)
	require.NotEmpty(t, l.Next)
}

func TestNoMatchingDeadLettersPrintsFilterAndHints(t *testing.T) {
	r := testcli.RequireOK(t, dlq(t, &fakeBackend{}, "groups", "payments-dlq", "--class", "Timeout*"))

	requireTable(t, `
No open error groups in the store: looked for topic payments-dlq, class Timeout*.
Try fewer filters or a longer period (--since 7d).
Resolved groups are shown with --all.
The DLQ service fills the store (scheduler dlq run, or dead_letters.enabled); --scan reads the topics directly.
`, r.Stdout)
	for _, args := range []string{"list", "stats", "list --scan"} {
		require.Contains(t, testcli.RequireOK(t, dlq(t, &fakeBackend{}, strings.Fields(args)...)).Stdout, "No dead letters in the")
	}
	require.Equal(t, "[]\n", testcli.RequireOK(t, dlq(t, &fakeBackend{}, "groups", "-o", "json")).Stdout)
}

func TestAllCommandsShareFilterFlags(t *testing.T) {
	key := "order 1"
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	want := deadletter.Filter{
		Topics: []string{"a-dlq", "b*"}, Since: at, Until: at.Add(time.Hour), Reasons: []string{"LOOP"}, Classes: []string{"Timeout*"},
		TargetGroup: "billing", Key: &key, Text: "refused", States: []deadletter.State{deadletter.Open},
		Fields: []string{"a.b=c,d", "e=f"}, Headers: []string{"tenant=acme"}, Payload: "4711",
	}
	for _, name := range []string{"list", "stats", "export", "replay", "resolve", "discard", "reopen", "ack"} {
		d := &fakeBackend{}
		args := []string{
			name, "--topic", "a-dlq", "--since", "2026-01-02T03:04:05Z", "--until", "2026-01-02T04:04:05Z", "--reason", "loop",
			"--class", "Timeout*", "--consumer-group", "billing", "--key", key, "--text", "refused", "--state", "open", "b*",
			"--field", "a.b=c,d", "--field", "e=f", "--header", "tenant=acme", "--payload", "4711",
		}
		if slices.Contains([]string{"list", "stats", "export", "replay"}, name) {
			args = append(args, "--scan")
		}
		if name == "replay" {
			args = append(args, "--dry-run")
		}
		testcli.RequireOK(t, dlq(t, d, args...))
		got := d.request.Filter
		switch {
		case len(d.changes) > 0:
			got = d.changes[0].Filter
		case name != "replay":
			got = d.filters[0]
		}
		require.Equal(t, want, got, name)
		require.Equal(t, slices.Contains(args, "--scan"), d.options.Scan)
		require.Equal(t, 1, d.closed)
	}
}

func TestArgumentsAreParsedAsErrorGroupIDsOffsetsOrTopics(t *testing.T) {
	for args, want := range map[string]deadletter.Filter{
		"3F2A 9b1c07de":                 {Groups: []deadletter.GroupID{"3f2a", "9b1c07de"}},
		"a-dlq/0/1 a-dlq/1/2":           {Positions: []delay.Position{{Topic: "a-dlq", Offset: 1}, {Topic: "a-dlq", Partition: 1, Offset: 2}}},
		"a-dlq *-dead":                  {Topics: []string{"a-dlq", "*-dead"}},
		"3f2a91c0 --topic cafe":         {Topics: []string{"cafe"}, Groups: []deadletter.GroupID{"3f2a91c0"}},
		"--error-group 3f2a --key null": {Groups: []deadletter.GroupID{"3f2a"}, Key: new("null")},
	} {
		d := &fakeBackend{}
		testcli.RequireOK(t, dlq(t, d, append([]string{"list"}, strings.Fields(args)...)...))
		require.Equal(t, want, d.filters[0], args)
	}
}

func TestSinceFlagAcceptsAgeOrTimeOfDay(t *testing.T) {
	now := time.Date(2026, 3, 4, 3, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"02:30": now.Add(-30 * time.Minute), "03:30": now.Add(30 * time.Minute), "1h": now.Add(-time.Hour), "7d": now.Add(-7 * 24 * time.Hour),
	} {
		f, err := newFilterFlags(text, "").filter(nil, false, now)
		got := f.Since
		require.NoError(t, err)
		require.True(t, want.Equal(got), "%s: %s", text, got)
	}
}

func TestInvalidArgumentsExitWithTwo(t *testing.T) {
	for _, args := range []string{
		"list a-dlq/0", "list 3f2a a-dlq/0/1", "list 3f2a a-dlq", "list --since yesterday", "list --since 1h --until 2h", "list --state dead",
		"list --error-group xyz", "list --field a", "list --field a=", "discard a --header =b", "list --limit -1", "list -o yaml", "list --scan --server http://a:1", "groups --state replayed", "groups --all --state open", "resolve a --scan",
		"show", "show a-dlq", "show a-dlq/0", "resolve", "replay", "discard --yes", "replay a --to a/b", "replay a --delay 5m", "replay a --to redelivery",
		"replay a --to retry --delay soon", "replay a --rate -1", "replay a --limit -1", "replay a --precheck true --server http://a:1",
		"replay a --resume x", "replay --resume x --rate 5", "silence 3f2a", "silence 3f2a --for 0s", "silence 3f2a --for 1h --off", "silence a-dlq --off",
		"silence 3f2a --until 2020-01-01T00:00:00Z", "export -o table", "export --records -o csv", "replays --limit -1", "replays shwo", "grops",
	} {
		t.Run(args, func(t *testing.T) {
			r := dlq(t, &fakeBackend{}, strings.Fields(args)...)

			require.Equal(t, command.ExitUsage, r.Code, "%s%s", r.Stdout, r.Stderr)
			require.True(t, strings.HasPrefix(r.Stderr, "scheduler: "), r.Stderr)
			require.Empty(t, r.Stdout)
		})
	}
}

func TestOutputEscapesControlCharacters(t *testing.T) {
	in := anIncident(1, time.Minute)
	in.Key, in.Reason, in.Class, in.Message, in.Detail, in.TargetGroup, in.Note = []byte(testcli.ControlText), testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText
	g := someGroups(time.Now())[0]
	g.Pattern, g.Sample, g.Class, g.Reason, g.Note, g.By = testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText, testcli.ControlText
	text := recordview.Shown{Name: testcli.ControlText, Form: recordview.FormText, Text: testcli.ControlText + "\n" + testcli.ControlText, Size: 9}
	tallies := []deadletter.Tally{{Name: testcli.ControlText, Count: 1}}
	replay := deadletter.Replay{ID: "r1", State: deadletter.ReplayStopped, Why: testcli.ControlText, Selected: 3, Sent: 1, Skipped: 1, Left: 1, DiedAgain: 1}
	replay.Request.Note, replay.Request.By, replay.Request.Filter.Text = testcli.ControlText, testcli.ControlText, testcli.ControlText
	d := &fakeBackend{
		groups: []deadletter.Group{g}, incidents: []deadletter.Incident{in}, replay: replay,
		detail: deadletter.DetailView{Incident: in, Key: text, Value: text, Headers: []recordview.Shown{text}},
		stats:  deadletter.Stats{Total: 1, Topics: tallies, Reasons: tallies, Classes: tallies, Attempts: tallies, Hours: tallies, Advice: []string{testcli.ControlText}},
		plan:   deadletter.Plan{Total: 1, Topics: tallies, Classes: tallies, Targets: tallies},
	}
	for _, args := range []string{
		"groups", "list", "show a/0/1", "stats", "replay a --yes", "replays", "replays show r1", "export", "export --records", "resolve a --yes",
	} {
		for _, format := range []string{"table", "json", "csv"} {
			words := strings.Fields(args)
			if !strings.HasPrefix(args, "export") || format != "table" {
				words = append(words, "-o", format)
			}
			r := dlq(t, d, words...)
			testcli.RequirePrintable(t, r.Stdout)
			testcli.RequirePrintable(t, r.Stderr)
		}
	}
}

func TestCSVEscapesFormulas(t *testing.T) {
	in := anIncident(1, time.Minute)
	in.Key, in.Message, in.Class, in.Detail = []byte("=1+1"), `@SUM(A1), "x"`, " -2", "＝1"

	r := testcli.RequireOK(t, dlq(t, &fakeBackend{incidents: []deadletter.Incident{in}}, "export", "-o", "csv"))

	rows, err := csv.NewReader(strings.NewReader(r.Stdout)).ReadAll()
	require.NoError(t, err)
	require.Equal(t, incidentHead, rows[0])
	require.Equal(t, []string{"'=1+1", "MAX_RETRY_EXCEEDED", "' -2", `'@SUM(A1), "x"`, "'＝1"}, rows[1][4:9])
}

func TestServerTokenIsReadFromEnvironment(t *testing.T) {
	d := &fakeBackend{err: errors.New("the token is missing")}
	require.Contains(t, dlq(t, d, "groups", "--server", "http://a:1").Stderr, "or SCHEDULER_HTTP_TOKEN")

	t.Setenv("SCHEDULER_HTTP_TOKEN", "a-secret-of-the-night")
	require.NotContains(t, dlq(t, d, "groups", "--server", "http://a:1").Stderr, "SCHEDULER_HTTP_TOKEN")
	require.Equal(t, "a-secret-of-the-night", d.options.Token)
	testcli.RequireOK(t, dlq(t, &fakeBackend{}, "groups"))
}

func TestDLQCommandErrorsSuggestNextStep(t *testing.T) {
	for err, want := range map[error]string{
		fmt.Errorf("group 3f2a: %w", deadletter.ErrAmbiguous):       "use a longer ID prefix",
		fmt.Errorf("replay of a-dlq: %w", deadletter.ErrRunning):    "scheduler dlq replays --server http://a:1",
		fmt.Errorf("group 3f2a: %w", deadletter.ErrUnknown):         "scheduler dlq groups --all --server http://a:1 lists all error groups",
		fmt.Errorf("ask http://a:1: %w", deadletter.ErrUnavailable): "not available",
	} {
		r := dlq(t, &fakeBackend{err: err}, "groups", "--server", "http://a:1")
		require.Equal(t, command.ExitFailure, r.Code)
		require.Contains(t, r.Stderr, want)
	}
	require.Equal(t, command.ExitUsage, dlq(t, &fakeBackend{err: deadletter.ErrNoStore}, "list", "--scan").Code)
}
