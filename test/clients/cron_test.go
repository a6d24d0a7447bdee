//go:build clients

package clients

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/cron/calendar"
	"delay-scheduler/internal/testing/testcron"
	"delay-scheduler/internal/testing/testseed"
)

const (
	seededExpressions = 20_000
	comparedRuns      = 12
)

// cronCase is an expression with the next times that the other libraries give it. A library that refuses it has none.
type cronCase struct {
	expr, zone     string
	after          time.Time
	spring, quartz []string
}

// askLibraries sets the times of Spring and Quartz.
func askLibraries(t *testing.T, cases []cronCase) {
	t.Helper()
	var input strings.Builder
	for _, c := range cases {
		fmt.Fprintf(&input, "%s\t%s\t%d\n", c.expr, c.zone, c.after.UnixMilli())
	}
	cmd := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-cp", "../../.cache/clients/cron/libs/*", "testdata/NextTimes.java", strconv.Itoa(comparedRuns))
	cmd.Stdin = strings.NewReader(input.String())
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	require.NoError(t, err, "run test/clients/install.sh first")
	lines := strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
	require.Len(t, lines, len(cases))
	for i, line := range lines {
		spring, quartz, _ := strings.Cut(line, "\t")
		cases[i].spring = strings.Fields(spring)
		cases[i].quartz = strings.Fields(quartz)
	}
}

// difference returns the first of a library's times that differs from those of expr, or "".
func (c cronCase) difference(t *testing.T, expr string, theirs []string) string {
	t.Helper()
	cron, err := calendar.Parse(expr, c.zone)
	require.NoError(t, err)
	zone, err := calendar.Zone(c.zone)
	require.NoError(t, err)
	at := c.after.UnixMilli()
	for _, text := range theirs {
		want, err := strconv.ParseInt(text, 10, 64)
		require.NoError(t, err)
		at, _ = cron.Next(at)
		if at != want {
			return fmt.Sprintf("%q as %q: %s, but theirs is %s", c.expr, expr, time.UnixMilli(at).In(zone).Format(time.RFC1123), time.UnixMilli(want).In(zone).Format(time.RFC1123))
		}
	}
	return ""
}

func seededCases(t *testing.T) []cronCase {
	t.Helper()
	r := rand.New(rand.NewPCG(testseed.Get(t), 0))
	cases := make([]cronCase, seededExpressions)
	for i := range cases {
		cases[i] = cronCase{
			expr:  testcron.Expression(r),
			zone:  []string{"UTC", "Asia/Kolkata", "Europe/Berlin", "America/New_York"}[r.IntN(4)],
			after: time.Date(2027, 1, 1, 0, 0, r.IntN(3*365*86400), 0, time.UTC),
		}
	}
	return cases
}

// warnsOfDialects reports whether a warning excuses a difference. That of a month without a run does not: all dialects skip it.
func warnsOfDialects(expr string) bool {
	doubt := calendar.Review(expr)
	return doubt != nil && !strings.Contains(doubt.Text, "has no run in")
}

func TestCronExpressionsAgreeWithSpringAndQuartzOrAreWarnedAboutOrRefused(t *testing.T) {
	cases := seededCases(t)
	askLibraries(t, cases)
	counts := map[string]int{}
	for _, c := range cases {
		expr, err := calendar.Translate(c.expr)
		if err != nil {
			require.NotContains(t, err.Error(), "strconv")
			counts["refused"]++
			continue
		}
		cron, err := calendar.Parse(expr, c.zone)
		require.NoError(t, err)
		if warnsOfDialects(expr) || cron.ClockChange(c.after) != "" {
			counts["warned"]++
			continue
		}
		for library, times := range map[string][]string{"Spring": c.spring, "Quartz": c.quartz} {
			if difference := c.difference(t, expr, times); difference != "" {
				t.Errorf("%s: %s", library, difference)
			} else if len(times) > 0 {
				counts[library]++
			}
		}
	}
	t.Log(counts)
	require.Greater(t, counts["Spring"], seededExpressions/5)
	require.Greater(t, counts["Quartz"], seededExpressions/5)
}

// quartzForm gives an expression of five fields the second and the ? that Quartz requires.
func quartzForm(expr string) string {
	f := strings.Fields(expr)
	switch {
	case len(f) != 5:
		return expr
	case f[4] == "*":
		f[4] = "?"
	default:
		f[2] = "?"
	}
	return "0 " + strings.Join(f, " ")
}

// The advice for Quartz's weekday numbers must give Quartz's times. So must that for EventBridge, whose fields are Quartz's
// without the second.
func TestCorrectedCronExpressionsHaveQuartzsTimes(t *testing.T) {
	advice := regexp.MustCompile(`or "([^"]+)" for Quartz's$|EventBridge's fields.*: write "([^"]+)"$`)
	var cases []cronCase
	var corrected []string
	for _, c := range seededCases(t) {
		text := ""
		if expr, err := calendar.Translate(c.expr); err != nil {
			text = err.Error()
		} else if doubt := calendar.Review(expr); doubt != nil {
			text = doubt.Text
		}
		m := advice.FindStringSubmatch(text)
		if m == nil || warnsOfDialects(quartzForm(m[1]+m[2])) {
			continue
		}
		if m[2] != "" {
			c.expr = "0 " + c.expr
		}
		c.zone = "UTC"
		cases = append(cases, c)
		corrected = append(corrected, m[1]+m[2])
	}
	askLibraries(t, cases)
	compared := 0
	for i, c := range cases {
		if difference := c.difference(t, corrected[i], c.quartz); difference != "" {
			t.Error(difference)
		}
		compared += min(len(c.quartz), 1)
	}
	t.Logf("%d corrections", compared)
	require.Greater(t, compared, seededExpressions/40)
}
