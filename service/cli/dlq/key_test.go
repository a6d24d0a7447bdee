package dlq

import (
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cli/command"
	"delay-scheduler/service/deadletter"
)

// keptOpen lets several commands use one backend.
type keptOpen struct{ deadletter.Operations }

func (keptOpen) Close() error { return nil }

// cli runs a dlq command on the fixture's store, or with --scan on its topics.
func (s *surfaces) cli(args ...string) testcli.Result {
	var stdout, stderr strings.Builder
	root := command.Root(&cobra.Command{Use: "scheduler"})
	root.SetIn(io.MultiReader())
	root.SetOut(&stdout)
	root.SetErr(&stderr)
	root.AddCommand(New("test", func(ctx context.Context, _ *config.Config, o admin.DLQOptions, log *zap.Logger) (deadletter.Operations, error) {
		if o.Scan {
			return admin.OpenDLQ(ctx, s.config, o, log)
		}
		return keptOpen{s.backend.Operations}, nil
	}))
	code := command.Execute(s.t.Context(), root, append([]string{"dlq"}, args...), &stderr)
	return testcli.RequireOK(s.t, testcli.Result{Code: code, Stdout: stdout.String(), Stderr: stderr.String()})
}

func TestPrintedRecordKeyFindsItsDeadLetterWhenSearched(t *testing.T) {
	s, keys := newSurfaces(t), testcli.Keys()
	var records []*kgo.Record
	for _, key := range keys {
		records = append(records, &kgo.Record{Topic: "a-dlq", Key: key, Headers: []kgo.RecordHeader{{Key: "original-topic", Value: []byte("orders")}}})
	}
	testkafka.Produce(t, s.broker, records...)
	require.Eventually(t, func() bool { return s.count(deadletter.Filter{}) == int64(3+len(keys)) }, time.Minute, 5*time.Millisecond)
	positions := func(output string) []string {
		return slices.Compact(regexp.MustCompile(`\w-dlq/0/\d+`).FindAllString(output, -1))
	}
	for _, r := range records {
		at := fmt.Sprintf("a-dlq/0/%d", r.Offset)
		table := regexp.MustCompile(`  +`).Split(strings.Split(s.cli("list", at).Stdout, "\n")[1], -1)[3]
		rows, err := csv.NewReader(strings.NewReader(s.cli("list", at, "-o", "csv").Stdout)).ReadAll()
		require.NoError(t, err)
		require.Contains(t, s.console.Get("dead-letters-records?at="+at).Text(), table)
		require.Contains(t, s.console.Get("dead-letters-record?at="+at).Text(), table)
		for _, printed := range slices.Compact([]string{table, rows[1][4]}) {
			require.Equal(t, []string{at}, positions(s.cli("list", "--key", printed).Stdout), printed)
			require.Equal(t, []string{at}, positions(s.console.Get("dead-letters-records?key="+url.QueryEscape(printed)).Text()), printed)
			for surface, output := range s.search("key", printed) {
				require.Regexp(t, `\b1 record`, output, "%s: %s", surface, printed)
			}
		}
		if len(r.Key) < 3 || len(r.Key) > deadletter.MaxKey {
			require.Equal(t, []string{at}, positions(s.cli("list", "--scan", "--key", table).Stdout), table)
			s.cli("replay", "--key", table, "-y")
			require.Contains(t, s.cli("replays", "--limit", "1", "-o", "csv").Stdout, `key ""`+strings.TrimSuffix(table, "<cut>")+`""`)
		}
	}
}

func TestSearchByRecordKeySaysWhyNothingMatched(t *testing.T) {
	s := newSurfaces(t)
	for args, want := range map[string]string{
		"list --key hex:ff --since 1d -o json":     "1 dead letter has this key, but it does not match the filter on time. The newest is c-dlq/0/0",
		"list --key hex:ff --scan a-dlq -o csv":    "the filter on topic",
		"stats --key a,b --class B":                "the filter on class",
		"export --key a,b --state resolved":        "the filter on state",
		"groups --key a,b --state resolved":        "is left out because it is open",
		"replay --key a,b --reason LOOP --dry-run": "the filter on reason",
		"reopen --key a,b -y":                      "the filter on state",
		"reopen --key a,b --dry-run":               "and is open",
		"list --key 0x612c62 --since 1d":           "No dead letter has this key, whatever the other filters. 0x612c62 was taken as text: for those bytes, write hex:612c62.",
	} {
		require.Contains(t, s.cli(strings.Fields(args)...).Stderr, want, args)
	}
	require.Contains(t, s.console.Get("dead-letters-records?key=a,b&topic=b-dlq").Text(), "does not match the filter on topic")
	require.Contains(t, s.console.Get("dead-letters?key=a,b&state=resolved").Text(), "is left out because it is open")
}

func TestDryRunOfDiscardOrAckLeavesDeadLettersOpen(t *testing.T) {
	s := newSurfaces(t)
	require.Contains(t, s.cli("discard", "*", "-y", "--dry-run").Stdout, "3 dead letters would be discarded")
	require.JSONEq(t, `{"dry_run": true, "groups": 1}`, s.cli("ack", "a-dlq", "--dry-run", "-o", "json").Stdout)
	require.JSONEq(t, `{"dry_run": true, "groups": 3}`, s.cli("ack", "*", "--dry-run", "-o", "json").Stdout)
	require.EqualValues(t, 3, s.count(deadletter.Filter{States: []deadletter.State{deadletter.Open}}))
}
