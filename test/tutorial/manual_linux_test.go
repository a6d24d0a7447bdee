package tutorial

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testdocs"
)

// followedBy names the test that runs all fenced blocks of a page with scheduler commands. Indented blocks are run here.
var followedBy = map[string]string{
	"start/tutorial.md":     "TestTutorialRunsAsPrinted",
	"guides/dlq-service.md": "TestRunbookRunsAsPrinted",
	"guides/spring.md":      "test/clients/spring_migration_test.go",
	"operate/security.md":   "test/security/page_test.go",
}

// failures has the lines that exit with 1, and what they must print.
var failures = map[string]string{
	"scheduler check -c b.yaml": "commit_topic_id", // The page says to expect it.

	// Some of the site's pending records are not JSON.
	`scheduler pending cancel -c scheduler.yaml --field customer.id=c9 --reason "erasure request 17"`: "1 cancelled",
}

// TestManualCommandLinesRun runs the scheduler commands in the manual's code blocks, in order, and each page on a site of its own.
func TestManualCommandLinesRun(t *testing.T) {
	t.Parallel()
	found := 0
	require.NoError(t, fs.WalkDir(os.DirFS(root+"/docs"), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".md" || name == "reference/commands.md" {
			return err
		}
		page := readPage(t, "docs/"+name)
		// A line without arguments is part of a diagram.
		lines := slices.DeleteFunc(testdocs.CommandLines(page), func(line testdocs.Line) bool {
			return line.Place == testdocs.Prose || len(line.Calls[0]) == 0 || line.Place == testdocs.Fenced && followedBy[name] != ""
		})
		found += len(lines)
		if len(lines) > 0 {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				s := newSite(t, page)
				for _, line := range lines {
					s.prepare(line.Text)
					s.try(line.Text)
				}
			})
		}
		return nil
	}))
	require.Greater(t, found, 70, "the command lines were not found")
}

func TestClockRouteRunsAsPrinted(t *testing.T) {
	t.Parallel()
	s := newSite(t, readPage(t, "docs/guides/testing.md"))
	s.serve("scheduler dev -c scheduler.yaml --test-clock --data ./test-data")
	s.must("scheduler send -c test-data/dev-config.yaml --topic orders-delay --target orders --delay 30m close")
	said, err := s.run(s.printed("/v1/dev/advance"))
	require.NoError(t, err, said)
	require.Regexp(t, `"sent": ?\[\s*{\s*"topic": ?"orders",\s*"count": ?1\s*}`, said)
}

// prepare does what a page's sentences ask of the reader before a line.
func (s *site) prepare(line string) {
	s.t.Helper()
	has := func(words string) bool { return strings.Contains(line, words) }
	switch {
	case has("config init"): // A new installation has only the service's own topic.
		s.newCluster(12, "orders")
	case has("sudo") && has("scheduler send"):
		s.serve("scheduler run")
	case has("scheduler status"):
		s.serve("scheduler run")
		s.await("scheduler status", "OK")
	case has("dev advance"):
		s.must("scheduler send -c test-data/dev-config.yaml --topic orders-delay --target orders --delay 20m close")
	case has("schedules set report"):
		s.serve("scheduler dev --data ./dev")
	case has("--topic orders --yes"):
		s.write("more.yaml", s.printed("[orders-schedule]"))
		s.must("scheduler config init --brokers localhost:9092 --topic orders | cat - more.yaml > scheduler.yaml")
	case has("--topic newsletter --pause"):
		s.write("more.yaml", s.printed("limits:"))
		s.must("sed -i /^targets:/d scheduler.yaml && cat more.yaml >> scheduler.yaml")
	case has("pause hooks/acme"):
		s.write("more.yaml", s.printed("tenant_header:"))
		s.must("sed -i '/^targets:/,$d' scheduler.yaml && cat more.yaml >> scheduler.yaml")
		s.stop()
		s.serve("scheduler run")
	case has("schedules list --header"):
		s.must(subscribe)
	case has("trigger sub-42"): // Its first run was too old to be sent.
		s.must("scheduler schedules set sub-42 --target orders --every 1mo --start 2026-09-30 --zone UTC --yes -c dev/dev-config.yaml")
		s.await(line+" --dry-run", "nothing was written")
	case has("[0-9]+ calendar"):
		s.must("scheduler schedules set weekly --target orders --every 1w --start 2026-09-30 --zone UTC --yes")
	case has("--state invalid,suspect"):
		s.writeInvalidSchedule()
	case has("schedules.yaml"):
		s.write("schedules.yaml", s.printed("- name:"))
	case has("fix.py"):
		s.write("fix.py", s.printed("import json"))
	case has("offsets show -c scheduler.yaml"):
		s.failOver("scheduler.yaml")
	case has("offsets copy"):
		s.await("scheduler pending stats", "0 pending")
		s.stop()
		s.must("sed -i 's/id: delay-scheduler/id: renamed/' scheduler.yaml")
	case has("offsets take"):
		s.archiveRetries()
	case has("topics export"): // It cannot list the topics of a pattern.
		s.must("sed -i 's/[*]-/orders-/' scheduler.yaml")
	case has("check -c b.yaml"):
		s.failOver("b.yaml")
	case has("offsets accept"):
		s.serve("scheduler run -c " + s.file)
		s.await("scheduler pending stats -c "+s.file, "1 held")
	}
}

var (
	// server matches the commands that run until they are stopped.
	server = regexp.MustCompile(`scheduler (run|dlq run|dev)( -|$)`)
	// idle matches the output of a command that found nothing to show or to change.
	idle = regexp.MustCompile(`(?m)(?i:nothing to \w+)|Nothing was changed|holds nothing|no record was seen|^nothing was|^no (pending record|schedules|target is)|^No (dead|open|replays)|` +
		`\A0 pending|\b0 (changes|dead letters)|\A\w+(,\w+)+\s*\z`)
)

// try runs a line, which must succeed and find something.
func (s *site) try(line string) {
	s.t.Helper()
	if server.MatchString(line) {
		s.serve(line)
		return
	}
	said, err := s.run(line)
	s.t.Logf("$ %s\n%s", line, said)
	if want, fails := failures[line]; fails {
		require.EqualError(s.t, err, "exit status 1", line)
		require.Contains(s.t, said, want, line)
		return
	}
	require.NoError(s.t, err, line)
	require.Empty(s.t, idle.FindString(said), "%s finds nothing: add to the site what it names", line)
	if strings.Contains(line, "topics create") { // Its last line is the same if all topics existed.
		require.Contains(s.t, said, "\ncreated ", line)
	}
}
