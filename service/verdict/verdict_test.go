package verdict

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/forward"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/monitor"
	"delay-scheduler/service/cluster/state"
	"delay-scheduler/service/cluster/status"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/schedules/runner"
	"delay-scheduler/service/targets"
)

var now = time.Date(2026, 3, 4, 10, 20, 30, 0, time.UTC)

func member(name string) status.Member {
	return status.Member{ID: "id-" + name, Name: name, State: status.Reporting, Report: &status.Report{Ready: true}, Assigned: 1, Totals: status.Totals{Partitions: 1}}
}

// healthy returns a group of the schedulers a and b, and the DLQ service dlq.
func healthy() *status.View {
	dlq := status.Member{ID: "id-dlq", Name: "dlq", State: status.Reporting, Report: &status.Report{Ready: true, DLQOnly: true, DeadLetters: &status.DeadLetters{}}}
	return &status.View{
		Group: "g", Now: now, State: "Stable", Members: []status.Member{member("a"), member("b")}, Services: []status.Member{dlq},
		Totals: status.Totals{Partitions: 2, Pending: 7}, Forecast: figures.NewForecast(now),
	}
}

type change func(*status.View)

func all(changes ...change) change {
	return func(v *status.View) {
		for _, c := range changes {
			c(v)
		}
	}
}

func trouble(reason string) change {
	return func(v *status.View) {
		v.Troubles = append(v.Troubles, status.Trouble{Member: "a", Reason: reason, Subject: "orders/3", Detail: "the detail"})
	}
}

func overdue(by time.Duration) change {
	return func(v *status.View) {
		v.Totals.Overdue, v.Totals.OverdueFor = 3, by
		v.Members[0].Totals.Overdue, v.Members[0].Totals.OverdueFor = 3, by
	}
}

func unready(why string) change {
	return func(v *status.View) { v.Members[0].Report.Ready, v.Members[0].Report.NotReady = false, why }
}

func lose(s status.MemberState) change {
	return func(v *status.View) {
		v.Members[1].State, v.Members[1].Why, v.Members[1].Totals = s, "the cause", status.Totals{}
		v.Uncovered = []status.Uncovered{{Topic: "orders-delay", Partition: 1, Owner: "id-b"}}
	}
}

// retried lets one member read all first failures, and both read exhausted retries.
func retried(began, exhaustedEach int64) change {
	return func(v *status.View) {
		v.Members[0].Report.Retries = []figures.Retries{{Business: "orders", Began: began, Exhausted: exhaustedEach}}
		v.Members[1].Report.Retries = []figures.Retries{{Business: "orders", Exhausted: exhaustedEach}}
	}
}

func alone(v *status.View)   { v.Members, v.Services = v.Members[:1], nil }
func noTopic(v *status.View) { v.Local, v.Services = "create the topic", nil }
func nobody(v *status.View)  { v.State, v.Members, v.Totals = "Empty", nil, status.Totals{} }

func pause(v *status.View) {
	v.Pauses = state.Pauses{"orders": {Since: now.Add(-time.Hour), By: "ada", Reason: "order 17"}}
	v.Targets = []status.Target{{Name: "orders", Paused: true, Limited: 8, LastError: "secret error", LastErrorAt: now}}
}

// changes lists faults, each with its verdict and a part of the verdict's text.
var changes = map[string]struct {
	change      change
	severity    Severity
	title, also string
}{
	"healthy":  {all(), OK, "Records are on time", "Nothing is overdue."},
	"just due": {overdue(time.Second), OK, "Records are on time", ""},
	"overdue":  {overdue(90 * time.Second), Bad, "Records are late", "3 records are overdue, the oldest by 1 min 30 s"},
	"blocked":  {trouble(scheduler.DegradedHeld), Bad, "Some records are blocked or at risk", "[a] [{a orders/3 the detail}]"},
	"degraded": {trouble(kafkaio.DegradedQuota), Warn, "Records are on time, but something needs attention", ""},
	"one member was late": {
		func(v *status.View) { v.Members[1].Report.Recent.P99.Bound = time.Minute }, Warn, "Records were late in the last minute", "[b]",
	},
	"rebuilding": {
		func(v *status.View) { v.Totals.Rebuilding, v.Totals.RebuildShare = 1, 0.4 }, Warn, "Records may be late during a rebuild", "40 % done",
	},
	"unread records": {
		func(v *status.View) { v.Members[0].Report.Forecast = &figures.Forecast{Incomplete: 1} }, Warn, "Records may be late during a rebuild", "",
	},
	"paused":     {pause, Warn, "Records are on time, except those for paused targets", "orders 8 due records wait; paused 1 h ago by ada: order 17"},
	"rate limit": {func(v *status.View) { v.Totals.Limited = 2 }, OK, "Records are on time", "2 due records wait for a pause or a rate limit"},
	"dead letters": {func(v *status.View) {
		v.Services[0].Report.DeadLetters = &status.DeadLetters{Open: 9, Groups: 2}
		v.Members[0].Report.DeadLetters = &status.DeadLetters{Open: 8, Groups: 2}
	}, OK, "Records are on time", "9 dead letters are open, in 2 error groups"},
	"source deleted": {func(v *status.View) {
		v.Partitions = []status.Partition{{Topic: "t", RecentlyDeleted: true}, {Topic: "t", Partition: 1, RecentlyDeleted: true}}
	}, OK, "Records are on time", "1 source topic was deleted"},
	"ingest behind": {
		func(v *status.View) { v.Services[0].Report.DeadLetters.Behind = "9 offsets" }, Warn, "Records are on time, but something needs attention", "{dlq  9 offsets}",
	},
	"store down": {
		func(v *status.View) { v.Services[0].Report.DeadLetters.Err = "refused" }, Warn, "Records are on time, but something needs attention", "incident_store",
	},
	"DLQ service down": {func(v *status.View) {
		v.Services[0].State = status.Silent
		v.Services[0].Down = true
	}, Warn, "Records are on time, but something needs attention", "without a clean stop"},
	"retries never help":  {retried(6, 3), Warn, "Records are on time, but something needs attention", "6 records ran out of retries"},
	"retries mostly help": {retried(100, 3), OK, "Records are on time", "Some records have run out"},
	"a few bad records":   {retried(2, 1), OK, "Records are on time", "Some records have run out"},
	"failing cache": {
		func(v *status.View) { v.Members[0].Report.Cache.Failure = "read-only" }, OK, "Records are on time", "{a  read-only}",
	},
	"incomplete search": {
		func(v *status.View) { v.Members[0].Report.Repeats.Incomplete = []string{"t: no Read"} }, OK, "Records are on time", "{a  t: no Read}",
	},
	"commits without periods": {
		func(v *status.View) { v.Members[1].Report.Repeats.FullCommits = 2 }, OK, "Records are on time", "{b  in 2 of its partitions}",
	},
	"full cache": {
		func(v *status.View) { v.Members[1].Report.Cache.Shortage = "it is full" }, OK, "Records are on time", "{b  it is full}",
	},
	"misspelt header": {func(v *status.View) {
		v.Members[0].Report.Misspellings = []figures.Misspelling{{Topic: "t", Offset: 7, Header: "delay_name", Meant: "delay-name"}}
	}, OK, "Records are on time", `t/0 offset 7 has "delay_name": write delay-name`},
	"different partitioners": {func(v *status.View) {
		v.Members[0].Report.Partitioners = map[string]string{"orders": "crc32", "same": "fnv1a"}
		v.Members[1].Report.Partitioners = map[string]string{"orders": "murmur2", "same": "fnv1a"}
	}, OK, "Records are on time", "orders crc32 on a; murmur2 on b}]"},
	"DLQ service not ready": {
		func(v *status.View) { v.Services[0].Report.Ready = false }, Bad, "Some records are blocked or at risk", "The DLQ service is not reading dead letters",
	},
	"DLQ service silent": {func(v *status.View) { v.Services[0].State = status.Silent }, Unknown, "Part of the group is unknown", "[dlq]"},
	"one is joining":     {unready("joining the group"), Warn, "Records are on time, but something needs attention", "A member is joining its group"},
	"one is refused":     {unready("not authorized"), Bad, "Some records are blocked or at risk", "{a  not authorized}"},
	"starting":           {all(alone, unready("starting")), Unknown, "The scheduler is starting", ""},
	"stopping":           {all(alone, unready("stopping")), Warn, "The scheduler is stopping", ""},
	"refused":            {all(alone, noTopic, unready("not authorized")), Bad, "This member is not ready, so records may be late", "not authorized"},
	"no sources": {
		all(alone, unready(""), func(v *status.View) { v.Members[0].Report.NoSources = true }), Warn, "There is no delay or retry topic yet", "",
	},
	"silent":             {lose(status.Silent), Unknown, "Part of the group is unknown", "1 member is silent"},
	"old":                {lose(status.Old), Unknown, "Part of the group is unknown", "Finish the upgrade"},
	"unreadable":         {lose(status.Unreadable), Unknown, "Part of the group is unknown", "{b  the cause}"},
	"stopped":            {lose(status.Stopped), Unknown, "Part of the group is unknown", "{b orders-delay/1 }"},
	"uncovered":          {func(v *status.View) { v.Uncovered = []status.Uncovered{{Topic: "t"}} }, Unknown, "Part of the group is unknown", "t/0 has no owner"},
	"silent and blocked": {all(lose(status.Silent), trouble(forward.DegradedLane)), Bad, "Some records are blocked or at risk", "1 member is silent"},
	"silent and paused":  {all(lose(status.Silent), pause), Warn, "Something needs attention, and part of the group is unknown", "1 target is paused"},
	"ignored": {
		func(v *status.View) { v.Ignored = []status.Ignored{{Reason: "too large", Count: 2}} }, OK, "Records are on time", "2 records: too large",
	},
	"loading":            {func(v *status.View) { v.Loading = true }, Unknown, "The group's reports are being read", ""},
	"unreachable":        {func(v *status.View) { v.Unreachable = "refused" }, Unknown, "Part of the group is unknown", "refused"},
	"nothing readable":   {func(v *status.View) { *v = status.View{Unreachable: "refused"} }, Unknown, "The group cannot be read from Kafka", "refused"},
	"no topic, alone":    {all(alone, noTopic), OK, "Records are on time", "create the topic"},
	"no topic":           {all(noTopic, lose(status.Silent)), Unknown, "This member's records are on time", "create the topic"},
	"no topic, command":  {all(noTopic, lose(status.Silent), func(v *status.View) { v.Members = v.Members[1:] }), Unknown, "Whether records are on time is unknown", "create the topic"},
	"no topic, DLQ":      {all(nobody, func(v *status.View) { v.Local = "create the topic" }), Unknown, "The DLQ service is reading dead letters", "create the topic"},
	"no members":         {nobody, Unknown, "No scheduler is running", "scheduler run"},
	"sources, no member": {all(lose(status.Silent), nobody), Bad, "No scheduler is running", ""},
}

func TestAllMembersDeriveSameHealthTitleAndSeverity(t *testing.T) {
	for name, tc := range changes {
		t.Run(name, func(t *testing.T) {
			v := healthy()
			tc.change(v)
			got := Judge(v, Observer{Trusted: true})
			require.Equal(t, tc.title, got.Title)
			require.Equal(t, tc.severity, got.Severity)
			require.Contains(t, fmt.Sprint(got), tc.also)
			for _, m := range processes(v) {
				m.Self = true
				require.Equal(t, got, Judge(v, Observer{Trusted: true}), "as judged by %s", m.Name)
				m.Self = false
			}
		})
	}
}

func TestMissingMemberReportsNeverMakeGroupLookHealthier(t *testing.T) {
	for name, tc := range changes {
		for _, gap := range []change{
			func(v *status.View) { v.Loading = true },
			func(v *status.View) { v.Unreachable = "refused" },
			func(v *status.View) { v.Uncovered = append(v.Uncovered, status.Uncovered{Topic: "t"}) },
			func(v *status.View) { v.Members = append(v.Members, status.Member{Name: "c", State: status.Silent}) },
		} {
			v := healthy()
			tc.change(v)
			before := Judge(v, Observer{})
			gap(v)
			after := Judge(v, Observer{})
			require.Contains(t, []Severity{Bad, Warn, Unknown}, after.Severity, name)
			for _, p := range before.Problems {
				if p.Severity == Bad || p.Severity == Warn {
					require.Contains(t, after.Problems, p, name)
					require.LessOrEqual(t, after.Severity.rank(), p.Severity.rank(), name)
				}
			}
		}
	}
}

func TestEveryDegradedReasonIsExplained(t *testing.T) {
	reasons := slices.Concat(scheduler.DegradedReasons(), forward.DegradedReasons(), deadletter.DegradedReasons(), monitor.TroubleReasons(), runner.DegradedReasons(), targets.DegradedReasons())
	require.ElementsMatch(t, reasons, slices.Collect(maps.Keys(explanations)))
	docs, err := os.ReadFile("../../docs/alerts.md")
	require.NoError(t, err)
	_, table, _ := strings.Cut(string(docs), "\n## Degraded reasons")
	for _, row := range regexp.MustCompile("(?m)^\\| `(\\w+)`").FindAllStringSubmatch(table, -1) {
		require.Contains(t, reasons, row[1])
	}
	for _, reason := range append(reasons, "of a newer version") {
		v := healthy()
		trouble(reason)(v)
		got := Judge(v, Observer{})
		require.Contains(t, []Severity{Bad, Warn}, got.Severity, reason)
		require.NotEmpty(t, got.Problems[0].Remedy, reason)
		require.NotEmpty(t, got.Problems[0].Link.URL, reason)
	}
}

func TestHealthIsNotOKIfStatusWritesFail(t *testing.T) {
	v := healthy()
	v.Members[0].Self, v.Members[0].Why = true, "access is denied"
	got := Judge(v, Observer{})
	require.Equal(t, Unknown, got.Severity)
	require.Equal(t, []Part{{Member: "a", Detail: "access is denied"}}, got.Problems[0].Parts)
}

func TestFetchErrorIsListedAsEffectOfKafkaOutage(t *testing.T) {
	v := healthy()
	all(trouble(scheduler.DegradedFetch), trouble(scheduler.DegradedHeld), lose(status.Silent))(v)
	got := Judge(v, Observer{Now: now, Kafka: monitor.Contact{Lost: true, Last: now.Add(-7 * time.Second), Why: "connection refused"}})
	require.Equal(t, Bad, got.Severity)
	require.Regexp(t, "Kafka does not answer No broker has answered for 7 s.*connection refused", fmt.Sprint(got.Headline))
	require.Len(t, got.Problems, 1)
	require.Equal(t, scheduler.DegradedFetch, got.Consequences[0].Reason)
}

func TestHealthProblemListsAllMembersButCapsItsDetailLines(t *testing.T) {
	v := healthy()
	for i := range 1000 {
		v.Troubles = append(v.Troubles, status.Trouble{Member: []string{"a", "b"}[i/999], Reason: scheduler.DegradedFetch})
	}
	p := Judge(v, Observer{}).Problems[0]
	require.Equal(t, []string{"a", "b"}, p.Members)
	require.Equal(t, 1000-len(p.Parts), p.More)
	require.Len(t, p.Parts, maxParts)
}

func TestStatusHidesPauseReasonAndErrorsFromUntrustedCaller(t *testing.T) {
	v := healthy()
	pause(v)
	for _, trusted := range []bool{false, true} {
		d, err := Describe(v, "", Observer{Trusted: trusted})
		require.NoError(t, err)
		text, err := json.Marshal(d)
		require.NoError(t, err)
		for _, secret := range []string{"by ada", "order 17", "secret error"} {
			require.Equal(t, trusted, strings.Contains(string(text), secret), secret)
		}
	}
}

func TestStatusTotalsCoverOnlyReportingMembers(t *testing.T) {
	v := healthy()
	all(lose(status.Silent), overdue(time.Minute))(v)
	d, err := Describe(v, "", Observer{})
	require.NoError(t, err)
	require.Equal(t, &Totals{Partitions: 2, Pending: 7, Overdue: 3, OldestOverdue: 60}, d.Totals)
	require.Equal(t, []string{"orders-delay/1"}, d.Uncovered)
	var members []string
	for _, m := range d.Members {
		members = append(members, fmt.Sprintf("%s %s %s %s %t", m.Name, m.Role, m.Verdict, m.Summary, m.Totals != nil))
	}
	require.Equal(t, []string{"a scheduler critical late true", "b scheduler unknown silent false", "dlq dlq ok healthy false"}, members)

	nobody(v)
	d, err = Describe(v, "", Observer{})
	require.NoError(t, err)
	require.Nil(t, d.Totals)
}

func TestStatusCanBeNarrowedToOneGroupMemberByName(t *testing.T) {
	v := healthy()
	d, err := Describe(v, "dlq", Observer{})
	require.NoError(t, err)
	require.Equal(t, "ok: The DLQ service is reading dead letters", d.Verdict+": "+d.Title)
	require.Len(t, d.Members, 1)

	_, err = Describe(v, "c", Observer{})
	require.EqualError(t, err, `unknown member "c": the group g has a, b, dlq`)

	v.Unreachable = "refused"
	d, err = Describe(v, "c", Observer{})
	require.NoError(t, err)
	require.Equal(t, "unknown", d.Verdict)
}

func TestMemberThatReportsNoPartitionersDisagreesWithNone(t *testing.T) {
	v := healthy()
	v.Members[0].Report.Partitioners = map[string]string{"orders": "crc32"}
	require.Empty(t, Judge(v, Observer{}).Problems)
}
