package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/preflight"
)

// subjectPlaceholder stands for each subject's name in a row that has several.
const subjectPlaceholder = "SUBJECT"

// noteResult is printed in place of a note's severity.
const noteResult preflight.Severity = "note"

var resultOrder = []preflight.Severity{preflight.Fail, noteResult, preflight.Warn, preflight.Unknown, preflight.Pass}

func resultOf(f preflight.Finding) preflight.Severity {
	if f.Note {
		return noteResult
	}
	return f.Severity
}

// printFindings prints the findings worst first. Unless all is set, a finding that several subjects share is one row, and passed
// checks are only counted.
func printFindings(w io.Writer, findings []preflight.Finding, all bool) error {
	worstFirst := slices.Clone(findings)
	slices.SortStableFunc(worstFirst, func(a, b preflight.Finding) int {
		return slices.Index(resultOrder, resultOf(a)) - slices.Index(resultOrder, resultOf(b))
	})
	groups := slices.Collect(slices.Chunk(worstFirst, 1))
	if !all {
		passed := func(f preflight.Finding) bool { return resultOf(f) == preflight.Pass }
		groups = groupFindings(slices.DeleteFunc(worstFirst, passed), rowKeyOf)
	}
	var rows [][]string
	for _, group := range groups {
		rows = append(rows, findingRow(group))
	}
	if len(rows) > 0 {
		if err := terminal.WrappedTable(w, []string{"RESULT", "CHECK", "SUBJECT", "FOUND"}, rows); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	if !all {
		fmt.Fprintln(w, "Add --all to list the checks that passed.")
	}
	counts := preflight.Count(findings)
	var totals []string
	for _, s := range preflight.Severities() {
		totals = append(totals, fmt.Sprintf("%d %s", counts[s], s))
	}
	_, err := fmt.Fprintln(w, strings.Join(totals, ", "))
	return err
}

// rowKey is what the findings of one row have in common.
type rowKey struct {
	severity         preflight.Severity
	id               string
	consequence, fix string
}

func rowKeyOf(f preflight.Finding) rowKey {
	key := rowKey{severity: resultOf(f), id: f.ID}
	_, consequence := splitFound(f)
	key.consequence = withoutSubject(consequence, f.Subject)
	key.fix = withoutSubject(f.Do, f.Subject)
	return key
}

// splitFound splits a text such as "records are kept for 3d: they may be lost". Only its first part differs between topics.
func splitFound(f preflight.Finding) (observed, consequence string) {
	observed, consequence, found := strings.Cut(f.Found, ": ")
	if !found {
		return "", f.Found
	}
	return observed, consequence
}

func observedIn(f preflight.Finding) string {
	observed, _ := splitFound(f)
	return withoutSubject(observed, f.Subject)
}

func withoutSubject(text, subject string) string {
	if subject == "" {
		return text
	}
	return strings.ReplaceAll(text, subject, subjectPlaceholder)
}

// groupFindings groups the findings that have the same key, in the order of their first appearance.
func groupFindings[K comparable](findings []preflight.Finding, keyOf func(preflight.Finding) K) (groups [][]preflight.Finding) {
	positions := map[K]int{}
	for _, f := range findings {
		key := keyOf(f)
		if _, seen := positions[key]; !seen {
			positions[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[positions[key]] = append(groups[positions[key]], f)
	}
	return groups
}

// findingRow returns the cells for findings with one rowKey. Those after the third are paragraphs of the last column.
func findingRow(group []preflight.Finding) []string {
	first := group[0]
	row := []string{string(resultOf(first)), first.ID}
	if len(group) == 1 {
		return withFix(append(row, first.Subject, first.Found), first.Do)
	}
	row = append(row, terminal.Count(len(group), "subject"))
	key := rowKeyOf(first)
	variants := groupFindings(group, observedIn)
	if len(variants) == 1 {
		return withFix(append(row, withoutSubject(first.Found, first.Subject), onSubjects(group)), key.fix)
	}
	row = append(row, key.consequence)
	for _, variant := range variants {
		paragraph := onSubjects(variant)
		if observed := observedIn(variant[0]); observed != "" {
			paragraph += ": " + observed
		}
		row = append(row, paragraph)
	}
	return withFix(row, key.fix)
}

func withFix(row []string, fix string) []string {
	if fix == "" {
		return row
	}
	return append(row, "-> "+fix)
}

func onSubjects(findings []preflight.Finding) string {
	var subjects []string
	for _, f := range findings {
		subjects = append(subjects, f.Subject)
	}
	return "on " + strings.Join(subjects, ", ")
}
