package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/service/cluster/preflight"
)

// printedFindings returns the lines between the table's head and the totals, with single spaces.
func printedFindings(t *testing.T, all bool, findings ...preflight.Finding) []string {
	t.Helper()
	var out strings.Builder
	require.NoError(t, printFindings(&out, findings, all))
	table, _, _ := strings.Cut(out.String(), "\n\n")
	var lines []string
	for line := range strings.Lines(table) {
		lines = append(lines, strings.Join(strings.Fields(line), " "))
	}
	return lines[1:]
}

func retentionWarning(subject, found, do string) preflight.Finding {
	return preflight.Finding{ID: preflight.IDRetention, Severity: preflight.Warn, Subject: subject, Found: found, Do: do}
}

func TestCheckPrintsRepeatedFindingOnceWithItsTopics(t *testing.T) {
	t.Parallel()
	findings := []preflight.Finding{
		retentionWarning("a-delay", "kept for 1d: records are lost", "raise it on a-delay"),
		retentionWarning("b-delay", "kept for 1d: records are lost", "raise it on b-delay"),
	}

	require.Equal(t, []string{
		"warn retention 2 subjects kept for 1d: records are lost",
		"on a-delay, b-delay",
		"-> raise it on SUBJECT",
	}, printedFindings(t, false, findings...))
	require.Equal(t, []string{
		"warn retention a-delay kept for 1d: records are lost",
		"-> raise it on a-delay",
		"warn retention b-delay kept for 1d: records are lost",
		"-> raise it on b-delay",
	}, printedFindings(t, true, findings...))
}

func TestCheckKeepsEachTopicsValues(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"warn retention 3 subjects records are lost",
		"on a-delay, c-delay: kept for 1d",
		"on b-delay: kept for 2d",
		"-> raise it",
	}, printedFindings(t, false,
		retentionWarning("a-delay", "kept for 1d: records are lost", "raise it"),
		retentionWarning("b-delay", "kept for 2d: records are lost", "raise it"),
		retentionWarning("c-delay", "kept for 1d: records are lost", "raise it"),
	))
}

func TestCheckSeparatesDifferentFindingsWorstFirst(t *testing.T) {
	t.Parallel()
	failure := retentionWarning("e-delay", "too short", "raise it")
	failure.Severity = preflight.Fail

	require.Equal(t, []string{
		"fail retention e-delay too short",
		"-> raise it",
		"warn retention 2 subjects too short",
		"on a-delay, d-delay",
		"-> raise it",
		"warn retention b-delay too short",
		"-> carry b-delay",
		"warn retention c-delay unlimited",
		"-> raise it",
	}, printedFindings(t, false,
		retentionWarning("a-delay", "too short", "raise it"),
		retentionWarning("b-delay", "too short", "carry b-delay"),
		retentionWarning("c-delay", "unlimited", "raise it"),
		retentionWarning("d-delay", "too short", "raise it"),
		failure,
	))
}

func TestCheckGroupsTextButNotJSON(t *testing.T) {
	t.Parallel()
	topics := []string{"orders-delay", "orders-dlq", "emails-delay", "emails-dlq"}
	args := []string{"check", "--brokers", broker(t, topics...)}

	text := strings.Join(strings.Fields(scheduler(t, args...).Stdout), " ")
	findings := testcli.Parse[[]preflight.Finding](t, scheduler(t, append(args, "-o", "json")...))

	for _, id := range []string{preflight.IDReplication, preflight.IDTimestamp, preflight.IDDeadLetterSize} {
		require.Equal(t, 1, strings.Count(text, "warn "+id+" "), "%s in %s", id, text)
	}
	var subjects []string
	for _, f := range findings {
		if f.ID == preflight.IDReplication {
			subjects = append(subjects, f.Subject)
		}
	}
	require.Subset(t, subjects, topics)
}

func TestCheckPrintsNotesInFullBeforeWarnings(t *testing.T) {
	t.Parallel()
	note := func(subject string) preflight.Finding {
		return preflight.Finding{ID: preflight.IDSources, Severity: preflight.Pass, Note: true, Subject: subject, Found: "unusual", Do: "look"}
	}
	require.Equal(t, []string{
		"note sources 2 subjects unusual",
		"on a-delay, b-delay",
		"-> look",
		"warn retention c-delay too short",
	}, printedFindings(t, false, retentionWarning("c-delay", "too short", ""), note("a-delay"), note("b-delay")))
}
