package pendingcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/console/records"
	"delay-scheduler/service/console/scope/scopetest"
	"delay-scheduler/service/console/web/webtest"
	"delay-scheduler/service/deadletter/api"
	"delay-scheduler/service/history"
	"delay-scheduler/service/http/httpapi/apitest"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/pending/pendingtest"
	"delay-scheduler/service/pendingapi"
	"delay-scheduler/service/pendingapi/pendingservice"
	"delay-scheduler/service/schedules/manage"
)

// billing serves schedules through the commands, the API and the console. No scheduler runs.
type billing struct {
	*surfaces

	file    string
	config  *config.Config
	service *pendingservice.Service
	group   *scopetest.Group
	start   time.Time // of the schedules, in three days
}

func serveBilling(t *testing.T, b testkafka.Broker, kafka, settings string) *billing {
	t.Helper()
	file := filepath.Join(t.TempDir(), "my scheduler.yaml")
	text := fmt.Sprintf("kafka: {brokers: [%q]%s}\nsources: [{topics: ['*-delay']}]\nschedules: {topics: ['*-schedule']}\n%s", b.Addrs()[0], kafka, settings)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	c, err := config.Load(file, nil)
	require.NoError(t, err)
	service := pendingservice.New(c, zap.NewNop())
	t.Cleanup(func() { require.NoError(t, service.Close(context.Background())) })
	server := pendingapi.New(service, pendingapi.Options{Admits: func(*http.Request) bool { return true }}, zap.NewNop())
	group := scopetest.New(wall.Now())
	return &billing{
		surfaces: &surfaces{
			t: t, broker: b, api: apitest.Described(t, apitest.Load(t, api.OpenAPI(), "/v1"), server), console: webtest.Operator(t, records.Routes(service, group)),
		},
		file: file, config: c, service: service, group: group, start: wall.Now().Add(72 * time.Hour).Truncate(time.Hour).UTC(),
	}
}

func newBilling(t *testing.T, settings string) *billing {
	t.Helper()
	b := testkafka.Fake(t)
	for _, name := range []string{"billing", "mails"} {
		b.CreateTopic(name+"-delay", 1, nil)
		b.CreateTopic(name+"-schedule", 2, spec.TopicSettings())
	}
	f := serveBilling(t, b, "", settings)
	f.produce("billing", "4711", "tenant=acme & co")
	f.produce("billing", "paused", "tenant=acme & co")
	f.produce("billing", "ended", "schedule-start=1700000000000", "schedule-end=1700000001000")
	f.produce("mails", "-digest", "tenant=other", "schedule-every=24h")
	pause := manage.Request{Action: manage.Pause, Topic: "billing-schedule", Name: "paused", By: "ann", Reason: "<b>OPS-7"}
	_, err := f.service.ChangeSchedules(t.Context(), pendingservice.Caller{Trusted: true}, pause, false)
	require.NoError(t, err)
	return f
}

// produce writes a schedule that runs every three days, unless the headers say otherwise.
func (f *billing) produce(target, name string, headers ...string) {
	r := &kgo.Record{Topic: target + "-schedule", Key: []byte(name), Value: fmt.Appendf(nil, `{"customer": %q}`, name)}
	for _, header := range append([]string{"target-topic=" + target, "schedule-every=72h", fmt.Sprint("schedule-start=", f.start.UnixMilli())}, headers...) {
		key, value, _ := strings.Cut(header, "=")
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	testkafka.Produce(f.t, f.broker, r)
}

func (f *billing) remind(key string) {
	testkafka.Produce(f.t, f.broker, &kgo.Record{Topic: "billing-delay", Key: []byte(key), Value: []byte("{}"), Headers: []kgo.RecordHeader{
		{Key: "target-topic", Value: []byte("billing")}, {Key: "delay-ms", Value: []byte("3600000")}, {Key: "delay-name", Value: []byte("remind-" + key)},
	}})
}

func (f *billing) run(args ...string) (stdout string, code int) {
	var out, messages strings.Builder
	root := command.Root(&cobra.Command{Use: "scheduler"})
	root.SetOut(&out)
	root.SetErr(&messages)
	root.SetIn(strings.NewReader(""))
	root.AddCommand(New(), NewHistory())
	code = command.Execute(f.t.Context(), root, slices.Concat(args, []string{"-c", f.file}), &messages)
	return out.String(), code
}

func (f *billing) text(args ...string) string {
	out, _ := f.run(args...)
	return out
}

func parse[T any](t *testing.T, text string) (v T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &v), text)
	return v
}

func (f *billing) cancel(filter map[string]any) *pending.Schedules {
	body := f.request(http.MethodPost, "/pending/cancel", map[string]any{"by": "test", "dry_run": true, "filter": filter})
	return parse[pending.Summary](f.t, body).Schedules
}

func TestHistoryShowsTheKeysSchedule(t *testing.T) {
	f := newBilling(t, "")
	out, code := f.run("history", "4711")
	require.Zero(t, code)
	require.Contains(t, out, "4711: has a schedule that runs next on "+f.start.Format(time.DateTime)+" UTC\n")
	require.Contains(t, out, "Schedule 4711 in billing-schedule: every 72h to billing\n  next run ")
	require.Regexp(t, `^paused: has a schedule that is paused\n(.*\n)*  paused by ann at .*: <b>OPS-7\n`, f.text("history", "paused"))
	require.Contains(t, f.text("history", "ended"), "has a schedule that has ended")
	require.Contains(t, f.text("history", "47"), "47: no record was seen\n")
	require.NotContains(t, f.text("history", "4711", "--source", "mails-delay"), "has a schedule")

	for _, body := range []string{f.text("history", "paused", "-o", "json"), f.request(http.MethodGet, "/history?key=paused", nil)} {
		pause := parse[history.Timeline](t, body).Schedules.Sample[0].Pause
		require.Equal(t, []string{"ann", "<b>OPS-7"}, []string{pause.By, pause.Reason})
	}
	page := f.console.Partial("history?q=paused")
	require.Regexp(t, `paused by ann at .*: <b>OPS-7`, page.Text())
	require.NotContains(t, page.HTML, "<b>OPS")

	f.remind("4711")
	require.Contains(t, f.text("history", "--name", "remind-4711"), "4711: 1 waiting; has a schedule")
	require.Contains(t, f.console.Partial("history?q=4711").Text(), "next run "+f.start.Format(time.DateTime))
}

func (f *billing) delete(name string) {
	r := manage.Request{Action: manage.Delete, Topic: "billing-schedule", Name: name, By: "bob", Reason: "<b>left"}
	_, err := f.service.ChangeSchedules(f.t.Context(), pendingservice.Caller{Trusted: true}, r, false)
	require.NoError(f.t, err)
}

func TestHistoryShowsTheDeletionsOfTheKeysSchedule(t *testing.T) {
	f := newBilling(t, "")
	tombstone := func(name string) {
		testkafka.Produce(t, f.broker, &kgo.Record{Topic: "billing-schedule", Key: []byte(name)})
	}
	f.delete("4711")
	tombstone("4711") // It deletes nothing.
	require.Regexp(t, `^4711: its schedule was deleted\n(.*\n)*Its schedule in billing-schedule was deleted by bob at .*: <b>left\n`, f.text("history", "4711"))
	require.NotContains(t, f.text("history", "4711"), "a producer")
	require.NotContains(t, f.text("history", "paused"), "was deleted")
	require.NotContains(t, f.text("pending", "cancel", "--key", "4711", "--dry-run"), "was deleted")
	page := f.console.Partial("history?q=4711")
	require.Regexp(t, `was deleted by bob at .*: <b>left`, page.Text())
	require.NotContains(t, page.HTML, "<b>left")

	f.produce("billing", "4711")
	tombstone("4711")
	f.produce("billing", "4711")
	got := parse[history.Timeline](t, f.request(http.MethodGet, "/history?key=4711", nil))
	require.Contains(t, got.Summary, "has a schedule that runs next")
	require.Len(t, got.Schedules.Deletions, 2)
	require.Equal(t, "bob", got.Schedules.Deletions[0].Change.By)
	require.Nil(t, got.Schedules.Deletions[1].Change)

	tombstone("compacted")
	require.Contains(t, f.text("history", "compacted"), "was deleted by a producer at ")
}

func TestMaskAppliesToSchedulesInAnswers(t *testing.T) {
	f := newBilling(t, "dead_letters: {mask: [delay-change, customer]}")
	f.delete("ended")
	require.Regexp(t, `was deleted by \*\*\* at .*: \*\*\*\n`, f.text("history", "ended"))
	out := f.text("history", "paused")
	require.Contains(t, out, "paused by ***")
	require.NotContains(t, out, "OPS-7")
	require.NotContains(t, f.text("pending", "cancel", "--field", "customer=4711", "--dry-run"), "Schedule 4711")
}

func TestStatsCountRunsApartFromRecords(t *testing.T) {
	f := newBilling(t, "")
	f.remind("4711")
	week := f.start.Add(96 * time.Hour).Format(time.RFC3339)
	out := f.text("pending", "stats", "--due-before", week)
	require.Contains(t, out, "1 pending:")
	require.Contains(t, out, "6 runs of schedules before ")
	require.Regexp(t, `PENDING +RUNS`, out)
	require.Contains(t, f.text("pending", "stats", "--due-before", week, "-o", "csv"), "runs,total,6")
	require.Regexp(t, `^0 pending.*\n4 runs of schedules.*\n\nDUE FROM`, f.text("pending", "stats", "--due-before", week, "--target", "mails"))

	for query, want := range map[string]int64{
		"": 6, "key=4711": 2, "key=paused": 0, "key=ended": 0, "sources=mails-delay": 4, "targets=bill*": 2, "headers=tenant=other": 4, "fields=customer=4711": 2,
		"due_from=" + f.start.Add(time.Second).Format(time.RFC3339): 4, "step=1h": 6,
	} {
		stats := parse[pending.Stats](t, f.request(http.MethodGet, "/pending/stats?due_before="+week+"&"+query, nil))
		var records, runs int64
		for _, b := range stats.Histogram {
			records += b.Count
			runs += b.Runs
		}
		require.Equal(t, []int64{want, want, stats.Pending}, []int64{stats.Runs.Count, runs, records}, query)
	}
	for _, query := range []string{"name=remind-4711", "due_before=now"} {
		require.Nil(t, parse[pending.Stats](t, f.request(http.MethodGet, "/pending/stats?"+query, nil)).Runs, query)
	}
}

func TestStatsLeaveOutRunsThatMayBeWritten(t *testing.T) {
	f := newBilling(t, "")
	f.produce("mails", "tick", "schedule-every=1s", "schedule-start=1700000000000")
	stats := parse[pending.Stats](t, f.text("pending", "stats", "--key", "tick", "--due-before", "9999-01-01", "-o", "json"))
	require.Greater(t, stats.Runs.From.Sub(stats.Basis.At), spec.Lead)
	require.Equal(t, stats.Runs.From.AddDate(100, 0, 0), stats.Runs.Before)
	require.Equal(t, stats.Runs.Before.Unix()-stats.Runs.From.Unix(), stats.Runs.Count)
}

func TestDueChartCountsCachedRunsUntilTheyAreWritten(t *testing.T) {
	f := newBilling(t, "")
	f.group.Add("a")
	f.group.Upcoming = pending.ForecastRuns(t.Context(), f.config)
	page := f.console.Get("pending?range=month")
	require.Regexp(t, `0 records, and 0 later. Also 3[678] runs of schedules`, page.Text())
	require.Contains(t, page.HTML, `: 0 records and 2 runs" role="img"`)
	require.NotContains(t, f.console.Get("pending?range=day").Text(), "runs of schedules")

	f.produce("mails", "tick", "schedule-every=1s", "schedule-start=1700000000000")
	runs := pending.ForecastRuns(t.Context(), f.config)
	later := runs.From.Add(30 * time.Second).Truncate(time.Second)
	require.EqualValues(t, 18, runs.Unwritten(later, later.Add(20*time.Second), later))
}

func TestCancelNamesSchedulesAndTheCommandThatDeletesThem(t *testing.T) {
	f := newBilling(t, "")
	deletes := notation.ShellQuote(os.Args[0]) + " schedules delete -c '" + f.file + "' --topic "
	out, code := f.run("pending", "cancel", "--key", "4711", "--yes")
	require.Equal(t, 1, code)
	require.Contains(t, out, "1 schedule matches.")
	require.Contains(t, out, deletes+"billing-schedule 4711\n")
	require.Contains(t, f.text("pending", "cancel", "--header", "tenant=acme & co", "--dry-run"), deletes+"billing-schedule --header 'tenant=acme & co'\n")
	require.Contains(t, f.console.Partial("pending?key=4711").Text(), "scheduler schedules delete --topic billing-schedule 4711")

	const prefix = "scheduler schedules delete --topic "
	require.Equal(t, []string{prefix + "mails-schedule -- -digest"}, f.cancel(map[string]any{"key": "-digest"}).DeleteCommands)
	require.Equal(t, []string{prefix + "billing-schedule --payload 471"}, f.cancel(map[string]any{"payload": "471"}).DeleteCommands)
	f.produce("billing", "tab", "tenant=a\tb")
	require.Equal(t, []string{prefix + "billing-schedule tab"}, f.cancel(map[string]any{"headers": []string{"tenant=a\tb"}}).DeleteCommands)
	require.Equal(t, []string{prefix + "billing-schedule --field customer=4711 --target 'bill*'"},
		f.cancel(map[string]any{"fields": []string{"customer=4711"}, "targets": []string{"bill*"}}).DeleteCommands)
	require.Zero(t, f.cancel(map[string]any{"key": "4711", "targets": []string{"mails"}}).Matched)
	require.Nil(t, f.cancel(map[string]any{"targets": []string{"mails"}}))
	require.NotContains(t, f.text("pending", "release", "--key", "4711", "--dry-run"), "Schedule 4711")

	f.remind("4711")
	require.Contains(t, f.text("pending", "cancel", "--key", "4711"), deletes, "before the question")
	preview := f.console.Partial("pending-change?action=cancel&matching=1&key=4711")
	require.Contains(t, preview.Text(), "1 schedule matches.")
	result := f.console.Submit(preview, "pending-change", nil).Text()
	require.Contains(t, result, "1 record was cancelled")
	require.Contains(t, result, "1 schedule matches.")
	summary := parse[struct{ Summary pending.Summary }](t, f.text("pending", "cancel", "--key", "4711", "--yes", "-o", "json")).Summary
	require.Equal(t, "active", summary.Schedules.Sample[0].State)
}

func TestAnswersGoOnWithoutSchedulesThatAreForbidden(t *testing.T) {
	allow := func(kind kmsg.ACLResourceType, prefix string, operation kmsg.ACLOperation) kfake.ACL {
		return kfake.ACL{Resource: kind, Name: prefix, Pattern: kmsg.ACLResourcePatternTypePrefixed, Operation: operation, Allow: true}
	}
	reader := []kfake.ACL{
		allow(kmsg.ACLResourceTypeTopic, "billing-d", kmsg.ACLOperationRead), allow(kmsg.ACLResourceTypeGroup, "delay-scheduler", kmsg.ACLOperationRead),
	}
	b := testkafka.Fake(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "billing-delay", "billing-schedule"), kfake.User("PLAIN", "reader", "secret", reader...))
	f := serveBilling(t, b, ", sasl: {mechanism: plain, username: reader, password: secret}", "")
	for _, line := range []string{"history 4711", "pending stats", "pending cancel --key 4711 --dry-run"} {
		require.Regexp(t, `Schedules were not checked: .*Read`, f.text(strings.Fields(line)...), line)
	}
	require.Contains(t, f.text("history", "4711"), "no record was seen; schedules were not checked")
	require.NotEmpty(t, f.cancel(map[string]any{"key": "4711"}).NotChecked)
	require.Contains(t, f.console.Partial("history?q=4711").Text(), "Schedules were not checked")
}

func TestAnswersGoOnWithoutSchedulesThatAreSlow(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the time limit")
	}
	f := newBilling(t, "")
	fake := f.broker.(*testkafka.FakeCluster)
	fake.ControlKey(kmsg.DescribeConfigs.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		fake.SleepControl(func() { <-t.Context().Done() }) // Only the search of schedules makes this request.
		return nil, nil, false
	})
	out, code := f.run("pending", "stats")
	require.Zero(t, code)
	require.Contains(t, out, "Schedules were not checked: the search took over 5s")
}

func TestAnswersSayNothingOfSchedulesWithoutScheduleTopic(t *testing.T) {
	b := testkafka.Fake(t)
	b.CreateTopic("billing-delay", 1, nil)
	f := serveBilling(t, b, "", "")
	for _, line := range []string{"history 4711", "pending stats", "pending cancel --key 4711 --dry-run"} {
		for _, format := range []string{"table", "json"} {
			out := f.text(append(strings.Fields(line), "-o", format)...)
			require.NotEmpty(t, out)
			require.NotRegexp(t, `(?i)schedules?\b|runs`, out, line)
		}
	}
}

func TestCancelHintHidesSecretsOfSet(t *testing.T) {
	f := newBilling(t, "")
	const secret = "a-secret-of-the-night"
	for _, format := range []string{"table", "json"} {
		out := f.text("pending", "cancel", "--key", "4711", "--dry-run", "-o", format, "--set", "http.token="+secret, "--set", "log.level=error")
		require.Contains(t, out, "--set 'http.token=***' --set log.level=error")
		require.NotContains(t, out, secret)
	}
}

func TestChangeByContentFailsIfARecordIsUnreadable(t *testing.T) {
	f := newBilling(t, "")
	for key, value := range map[string]string{"json": `{"customer": "c9"}`, "binary": "\xff"} {
		testkafka.Produce(t, f.broker, &kgo.Record{Topic: "billing-delay", Key: []byte(key), Value: []byte(value), Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("billing")}, {Key: "delay-ms", Value: []byte("3600000")}, {Key: "delay-name", Value: []byte(key)},
		}})
	}
	_, code := f.run("pending", "cancel", "--field", "customer=c9", "--dry-run")
	require.Equal(t, command.ExitOK, code, "a script goes on after a dry run")
	pendingtest.Own(t, f.broker, f.config, "billing-delay")
	_, code = f.run("pending", "reschedule", "--delay", "3h", "--field", "customer=c9", "--key", "json", "--yes")
	require.Equal(t, command.ExitOK, code, "the other filters exclude the unreadable record")

	for _, change := range []string{"reschedule --delay 2h", "cancel"} {
		out, code := f.run(strings.Fields("pending " + change + " --field customer=c9 --yes -o json")...)
		require.Equal(t, command.ExitFailure, code, out)
		sum := parse[struct{ Summary pending.Summary }](t, out).Summary
		require.EqualValues(t, 1, sum.Matched, out)
		require.False(t, sum.Complete, out)
	}
}
