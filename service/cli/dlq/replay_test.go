package dlq

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
)

func aPlan() deadletter.Plan {
	return deadletter.Plan{
		Total: 214, Taken: 16, Limited: 3,
		Targets: []deadletter.Tally{{Name: "payments", Count: 200}, {Name: "payments-billing-redelivery", Count: 14}},
		Topics:  []deadletter.Tally{{Name: "payments-dlq", Count: 214}},
		Classes: []deadletter.Tally{{Name: "com.example.pay.TimeoutException", Count: 213}, {Name: "", Count: 1}},
	}
}

func TestReplayDryRunSendsNothing(t *testing.T) {
	d := &fakeBackend{plan: aPlan()}

	r := testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--dry-run", "--rate", "50"))

	requireTable(t, `
To replay: 214 dead letters (group 3f2a91c0)

BY     COUNT  SHARE  NAME
TO     200    93 %   payments
       14     7 %    payments-billing-redelivery
FROM   214    100 %  payments-dlq
CLASS  213    100 %  com.example.pay.TimeoutException
       1      <1 %   (unknown)

At 50/s that takes 4.3s.
Excluded: 16 already replayed, resolved or discarded (--again includes them).
Excluded: 3 that reached the replay limit (--force includes them).
`, r.Stdout)
	require.Equal(t, d.plan, testcli.Parse[deadletter.Plan](t, testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--dry-run", "-o", "json"))))
}

func TestReplayNeedsConfirmation(t *testing.T) {
	r := dlq(t, &fakeBackend{plan: aPlan()}, "replay", "3f2a91c0")

	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stdout, "To replay: 214 dead letters")
	require.Contains(t, r.Stderr, "pass --yes")
}

func TestReplayPrintsResultAndNextStep(t *testing.T) {
	began := time.Now()
	d := &fakeBackend{plan: aPlan(), replay: deadletter.Replay{
		ID: "r1", State: deadletter.ReplayDone, Began: began, Ended: began.Add(3 * time.Second), Selected: 214, Sent: 214,
	}}

	r := testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--yes", "--again", "--force", "--limit", "300", "--by", "ann", "--note", "OPS-1", "--to", "retry", "--delay", "10m"))

	require.Contains(t, r.Stdout, "\n214 of 214 dead letters sent in 3s, 0 skipped, 0 left\n\n  check the outcome  scheduler dlq replays show r1\n")
	require.Equal(t, deadletter.Request{
		Filter: deadletter.Filter{Groups: []deadletter.GroupID{"3f2a91c0"}}, To: deadletter.Target{Retry: true, Delay: deadletter.Span(10 * time.Minute)},
		Again: true, Force: true, Max: 300, By: "ann", Note: "OPS-1",
	}, d.request)
}

func TestReplayExitsWithOneIfRecordsAreSkipped(t *testing.T) {
	skipped := []deadletter.Incident{anIncident(1, time.Hour), anIncident(2, time.Hour), anIncident(3, time.Hour)}
	skipped[0].Note, skipped[1].Note, skipped[2].Note = "the record is gone", "precheck: no schema 4", "precheck: no schema 4"
	d := &fakeBackend{plan: aPlan(), incidents: skipped, replay: deadletter.Replay{ID: "r1", State: deadletter.ReplayDone, Selected: 214, Sent: 211, Skipped: 3}}

	r := dlq(t, d, "replay", "3f2a91c0", "--yes")

	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stdout, "SKIPPED  2      67 %   precheck: no schema 4\n         1      33 %   the record is gone\n")
	require.Equal(t, command.ExitFailure, dlq(t, d, "replay", "3f2a91c0", "--yes", "-o", "json").Code)
}

func TestReplayPrintsWholeReasonOfSkippedRecord(t *testing.T) {
	skipped := anIncident(1, time.Hour)
	skipped.Note = `the precheck's edit was refused: cannot encode the value with schema 7: field "total": the field is missing`
	d := &fakeBackend{plan: aPlan(), incidents: []deadletter.Incident{skipped}, replay: deadletter.Replay{ID: "r1", State: deadletter.ReplayDone, Skipped: 1}}
	require.Contains(t, dlq(t, d, "replay", "3f2a91c0", "--yes").Stdout, skipped.Note)
}

func TestStoppedReplayPrintsResumeCommand(t *testing.T) {
	stopped := deadletter.Replay{ID: "r1", State: deadletter.ReplayStopped, Why: "interrupted", Selected: 214, Sent: 100, Left: 114}
	d := &fakeBackend{plan: aPlan(), replay: stopped}

	r := dlq(t, d, "replay", "3f2a91c0", "--yes", "--brokers", "kafka-1:9092")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stderr, "stopped: interrupted; no record was lost or sent twice. To resume:\n\n  scheduler dlq replay --resume r1 --brokers kafka-1:9092\n")

	// The resume command is also printed if the replay's ID is known only from a progress update.
	d.steps = []deadletter.Replay{{ID: "r2", State: deadletter.ReplayRunning, Selected: 214, Sent: 7, Left: 207}}
	d.replay, d.failure = deadletter.Replay{}, errors.New("connection refused")
	r = dlq(t, d, "replay", "3f2a91c0", "--yes")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stderr, "replay --resume r2")
	require.Contains(t, r.Stderr, "connection refused")
}

func TestRefusedReplayHasNoResumeHint(t *testing.T) {
	d := &fakeBackend{plan: aPlan(), replay: deadletter.Replay{ID: "r1", State: deadletter.ReplayStopped, Selected: 2, Left: 2}, failure: fmt.Errorf("%w: say --again", deadletter.ErrRequest)}

	r := dlq(t, d, "replay", "a-dlq", "--yes")

	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, "say --again")
	require.NotContains(t, r.Stderr, "--resume")
}

func TestStoppedReplayWithoutDatabasePrintsCommandToRerun(t *testing.T) {
	since := time.Date(2026, 1, 2, 3, 4, 5, 600, time.UTC)
	d := &fakeBackend{plan: aPlan(), replay: deadletter.Replay{
		ID: "scan-1", State: deadletter.ReplayStopped, Selected: 2, Sent: 1, Left: 1, Request: deadletter.Request{Filter: deadletter.Filter{Since: since}},
	}}

	r := dlq(t, d, "replay", "a-dlq", "--scan", "--again", "--since", "1h", "--class", "A", "--class", "B*", "--yes")

	require.Contains(t, r.Stderr, "  scheduler dlq replay a-dlq --again --class A --class 'B*' --since 2026-01-02T03:04:05.0000006Z --yes --scan\n")
	require.NotContains(t, r.Stdout, "replays show")
	require.Equal(t, command.ExitUsage, dlq(t, d, "replay", "a-dlq", "--scan", "--yes").Code, "nobody has agreed to twice")
}

func TestOnlyUnfinishedReplayCanBeResumed(t *testing.T) {
	d := &fakeBackend{replay: deadletter.Replay{ID: "r1", State: deadletter.ReplayStopped, Selected: 2, Sent: 1, Left: 1}}

	r := dlq(t, d, "replay", "--resume", "r1", "--yes")

	require.Equal(t, "r1", d.resumed)
	require.Contains(t, r.Stdout, "1 of 2 dead letters sent")
	d.replay.State, d.resumed = deadletter.ReplayDone, ""
	r = dlq(t, d, "replay", "--resume", "r1", "--yes")
	require.Equal(t, command.ExitFailure, r.Code)
	require.Contains(t, r.Stderr, "replay r1 is done")
	require.Empty(t, d.resumed)
}

func TestReplayIsRefusedIfTargetTopicIsMissing(t *testing.T) {
	plan := aPlan()
	plan.Problems = []string{"topic payments does not exist"}
	for _, more := range []string{"--yes", "--dry-run", "--dry-run -o json"} {
		d := &fakeBackend{plan: plan, replay: deadletter.Replay{ID: "r1"}}

		r := dlq(t, d, append([]string{"replay", "3f2a91c0"}, strings.Fields(more)...)...)

		require.Equal(t, command.ExitFailure, r.Code)
		require.Contains(t, r.Stderr, "topic payments does not exist")
	}
}

func TestReplayThatMatchesNoDeadLettersExitsWithZero(t *testing.T) {
	d := &fakeBackend{plan: deadletter.Plan{Taken: 5}}

	r := testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--yes"))

	requireTable(t, `
There is nothing to replay: looked for group 3f2a91c0.
Excluded: 5 already replayed, resolved or discarded (--again includes them).
`, r.Stdout)
	require.Equal(t, deadletter.ReplayDone, testcli.Parse[deadletter.Replay](t, testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--yes", "-o", "json"))).State)
}

func TestReplayProgressShowsRateAndETA(t *testing.T) {
	r := deadletter.Replay{Selected: 200, Sent: 90, Skipped: 10}

	require.Equal(t, "[############............]  50%  90 of 200 sent, 10 skipped, 25/s, 4s left", replayLine(r, 50, 2*time.Second))
	require.Equal(t, "[........................]   0%  0 of 5 sent", replayLine(deadletter.Replay{Selected: 5}, 0, 0))
}

func TestAcknowledgingErrorGroupTakesUserFromFlagEnvOrOS(t *testing.T) {
	who := func(args ...string) string {
		d := &fakeBackend{}
		testcli.RequireOK(t, dlq(t, d, append([]string{"ack", "3f2a91c0"}, args...)...))
		return d.changes[0].By
	}
	require.Equal(t, "ann", who("--by", "ann"))
	t.Setenv(command.OperatorVariable, "night-shift")
	require.Equal(t, "night-shift", who())
	require.NoError(t, os.Unsetenv(command.OperatorVariable))
	u, err := user.Current()
	require.NoError(t, err)
	require.Equal(t, u.Username, who())
}

func TestResolveDiscardAndReopenPrintWhatTheyChanged(t *testing.T) {
	d := &fakeBackend{groups: someGroups(time.Now())[:1], incidents: []deadletter.Incident{anIncident(1, 0), anIncident(2, 0)}}

	require.Equal(t, "resolved 2 dead letters of 1 group\n", testcli.RequireOK(t, dlq(t, d, "resolve", "3f2a91c0", "--yes", "--note", "done")).Stdout)
	require.Equal(t, deadletter.Resolve, d.changes[0].Action)
	require.Equal(t, "done", d.changes[0].Note)

	r := dlq(t, d, "discard", "3f2a91c0")
	require.Equal(t, command.ExitUsage, r.Code)
	require.Contains(t, r.Stderr, "pass --yes")
	testcli.RequireOK(t, dlq(t, d, "discard", "a-dlq/0/1")) // positions need no confirmation
	require.Equal(t, "nothing to reopen: looked for group 3f2a91c0 (scheduler dlq groups --all lists all error groups)\n", testcli.RequireOK(t, dlq(t, &fakeBackend{}, "reopen", "3f2a91c0")).Stdout)
}

func TestSilenceCommandMutesAndUnmutesAlertsOfErrorGroup(t *testing.T) {
	d := &fakeBackend{}
	r := testcli.RequireOK(t, dlq(t, d, "silence", "3f2a91c0", "--for", "4h"))
	require.WithinDuration(t, time.Now().Add(4*time.Hour), d.silence, time.Minute)
	require.Contains(t, r.Stdout, "3f2a91c0: no alerts until ")

	testcli.RequireOK(t, dlq(t, d, "silence", "3f2a91c0", "--off"))
	require.True(t, d.silence.IsZero())
}

func TestReplaySuggestsCreatingRedeliveryTopic(t *testing.T) {
	d := &fakeBackend{plan: deadletter.Plan{Total: 1, Problems: []string{"payments-ledger-redelivery does not exist"}}}
	require.Contains(t, dlq(t, d, "replay", "3f2a", "--dry-run").Stderr, "scheduler topics create --topic TOPIC --consumer-group GROUP")
}

func TestReplayOfOnlyDeletedRecordsFailsUnlessLimited(t *testing.T) {
	d := &fakeBackend{plan: deadletter.Plan{Deleted: 2}, replay: deadletter.Replay{ID: "r1", State: deadletter.ReplayDone, Selected: 2, Skipped: 2}}
	require.Equal(t, command.ExitFailure, dlq(t, d, "replay", "3f2a91c0", "--yes").Code)
	require.Contains(t, testcli.RequireOK(t, dlq(t, d, "replay", "3f2a91c0", "--yes", "--limit", "5")).Stdout, "Excluded: 2 that Kafka has deleted")
}

func TestConfirmationExcludesDeadLettersThatArriveMeanwhile(t *testing.T) {
	confirmed := anIncident(1, time.Hour)
	arrived := anIncident(2, time.Minute)
	d := &fakeBackend{incidents: []deadletter.Incident{confirmed}}
	var f deadletter.Filter
	require.NoError(t, excludeArrivals(t.Context(), d, &f, func() error { return nil }))
	require.Zero(t, f)
	require.NoError(t, excludeArrivals(t.Context(), d, &f, func() error {
		d.incidents = []deadletter.Incident{arrived, confirmed}
		return nil
	}))
	require.True(t, f.Match(&confirmed))
	require.False(t, f.Match(&arrived))
}

func TestListOfReplaysShowsStale(t *testing.T) {
	d := &fakeBackend{replay: deadletter.Replay{ID: "r1", Request: deadletter.Request{Stale: true}}}
	for _, output := range []string{"table", "csv"} {
		require.Contains(t, testcli.RequireOK(t, dlq(t, d, "replays", "-o", output)).Stdout, "only stale ones")
	}
}
