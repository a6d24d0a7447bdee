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
var differences []difference

// removedNames has the metrics and JSON fields of the last release that are gone on purpose, with the reason. A release empties it.
var removedNames map[string]string

var word = regexp.MustCompile(`\w+`)

// withoutRemoved leaves out the facts about removedNames.
func withoutRemoved(facts []string) []string {
	return slices.DeleteFunc(facts, func(fact string) bool {
		return slices.ContainsFunc(word.FindAllString(fact, -1), func(name string) bool { return removedNames[name] != "" })
	})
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
