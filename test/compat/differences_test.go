//go:build compat

package compat

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
)

// difference is an intended change to the transcript of an operation.
type difference struct {
	operation, reason string
	// Each pattern matches the start of lines that only the release has ("- ") or only the current version ("+ ").
	patterns []string
}

// differences lists the changes since the last release. A pattern that matches nothing fails, so a release empties the list.
var differences = []difference{
	{"restart with refusals queued", "no setting has changed, so a refusal does not wait for its due time", []string{
		`- restarted: pending list has (too-long|forbidden) #1`,
		`+ restarted: orders-dlq has too-long #1: .*dlq-reason=DELAY_OUT_OF_RANGE`,
		`+ restarted: orders-dlq has forbidden #1: .*dlq-reason=TARGET_REFUSED`,
		`- restarted: history of (too-long|forbidden): 1 waiting`,
		`+ restarted: history of (too-long|forbidden): dead-lettered \[`,
	}},
	{"lower max_delay", "a pending record above max_delay still needs the retention", []string{
		`- restarted: the lowest safe retention is 12 days`,
		`+ restarted: the lowest safe retention is 57 days`,
	}},
	{"new topic beside another group", "a member takes a topic that appeared while it ran", []string{
		`- created: pending list has payment #1`,
		`+ created: orders has payment #1`,
		`- created: history of payment: .*waiting/not_found`,
		`+ created: history of payment: .*sent/found`,
	}},
	{"target loses records", "a miss in the target does not prove that a record was never sent", []string{
		`- (expired|recreated): history of cancelled-late: cancelled`,
		`+ (expired|recreated): history of cancelled-late: unknown`,
		`- expired: history of payment: not found`,
		`+ expired: history of payment: unknown, not verified`,
	}},
	{"replay without the source", "exhausted retries are not timers, so they are merged and sorted", []string{
		`- replayed: orders has account (#1: v2|#2: v1|#3: v1)`,
		`+ replayed: orders has account (#1: v1|#2: v2)`,
		`+ replayed: dlq replay answers .merged = 1$`,
	}},
}

func TestOperationsEndAsInLastRelease(t *testing.T) {
	eachRelease(t, lastRelease, func(t *testing.T, release version) {
		for _, op := range operations {
			for _, delivery := range []string{"at-least-once", "exactly-once"} {
				t.Run(op.name+"/"+delivery, func(t *testing.T) {
					t.Parallel()
					compareOperation(t, release, op, delivery)
				})
			}
		}
	})
}

func compareOperation(t *testing.T, release version, op operation, delivery string) {
	was := &transcript{version: release}
	is := &transcript{version: current}
	for _, tr := range []*transcript{was, is} {
		name := "orders" + rand.Text() // A dead letter would truncate the test's name.
		t.Logf("%s runs on %s", tr.version.name, name)
		d := deployAs(t, testkafka.Need(t), name, 1, "")
		op.run(d.with("\nsources:", "\ndelivery: "+delivery+"\nsources:"), tr)
	}
	text := strings.Join(is.lines, "\n")
	t.Logf("the current version's transcript:\n%s", text)
	intended := slices.DeleteFunc(slices.Clone(differences), func(d difference) bool { return d.operation != op.name })
	if problems := unexplained(was.lines, is.lines, intended); len(problems) > 0 {
		t.Fatalf("%s (-) and the current version (+) differ. Fix that, or give the reason in differences:\n%s", release.name, strings.Join(problems, "\n"))
	}
	require.Regexp(t, op.shows, text)
}

// unexplained returns the changed lines that no pattern matches, and the patterns that match no changed line.
func unexplained(was, is []string, intended []difference) []string {
	changed := slices.Concat(onlyIn(was, is, "- "), onlyIn(is, was, "+ "))
	var unused []string
	for _, d := range intended {
		for _, pattern := range d.patterns {
			matches := regexp.MustCompile("^" + regexp.QuoteMeta(pattern[:2]) + pattern[2:]).MatchString
			if !slices.ContainsFunc(changed, matches) {
				unused = append(unused, fmt.Sprintf("no change matches %q (%s)", pattern, d.reason))
			}
			changed = slices.DeleteFunc(changed, matches)
		}
	}
	return append(changed, unused...)
}

func onlyIn(lines, others []string, prefix string) (found []string) {
	for _, line := range lines {
		if !slices.Contains(others, line) {
			found = append(found, prefix+line)
		}
	}
	return found
}

func TestOnlyListedDifferencesPass(t *testing.T) {
	was := []string{"same", "lost"}
	is := []string{"same", "sent"}
	intended := []difference{{reason: "a fix", patterns: []string{"- lost", "+ sent"}}}
	require.Empty(t, unexplained(was, is, intended))
	require.Equal(t, []string{"- lost", "+ sent"}, unexplained(was, is, nil))
	require.Equal(t, []string{"+ not sent"}, unexplained(was, append(is, "not sent"), intended))
	require.Equal(t, []string{`no change matches "- lost" (a fix)`, `no change matches "+ sent" (a fix)`}, unexplained(is, is, intended))
}
