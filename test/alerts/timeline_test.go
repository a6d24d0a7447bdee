package alerts

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	rulesFile = "../../deploy/prometheus/alerts.yaml"
	startTime = "process_start_time_seconds"
)

// program returns the path of prometheus or promtool.
func program(t *testing.T, name string) string {
	t.Helper()
	find := exec.Command("../deploy/prometheus.sh", name)
	find.Stderr = os.Stderr
	path, err := find.Output()
	require.NoError(t, err, "install Prometheus")
	return strings.TrimSpace(string(path))
}

// timeline turns scrapes into a promtool test. A scrape stands for a minute or more, so that an incident takes seconds.
// Only the start times of the processes are rewritten, to match. All processes share one job, as with annotated pods.
type timeline struct {
	t       *testing.T
	rules   string
	step    int                 // minutes between two evaluations
	pods    map[string]*pod     // those that are scraped, by instance
	minutes []map[string]string // each minute's values, by series
	checks  []map[string]any
}

type pod struct {
	metrics func() string
	started int // seconds on the timeline
}

func newTimeline(t *testing.T) *timeline {
	rules, err := os.ReadFile(rulesFile)
	require.NoError(t, err)
	return &timeline{t: t, rules: string(rules), step: 1, pods: map[string]*pod{}}
}

// add scrapes a process from now on. One that is there before the first scrape has run for a day.
func (l *timeline) add(instance string, metrics func() string) {
	p := &pod{metrics, 60*len(l.minutes) - 10}
	if len(l.minutes) == 0 {
		p.started = -24 * 3600
	}
	l.pods[instance] = p
}

// pass scrapes every process once, and lets the result stand for some minutes. A dead process has no series.
func (l *timeline) pass(minutes int) {
	values := map[string]string{}
	for instance, p := range l.pods {
		for line := range strings.Lines(p.metrics()) {
			cut := strings.LastIndexByte(line, ' ')
			name, labels, _ := strings.Cut(strings.TrimSuffix(line[:cut], "}"), "{")
			if line[0] == '#' || !strings.Contains(l.rules, name) { // Series that no rule names only slow promtool down.
				continue
			}
			series := fmt.Sprintf(`%s{job="pods",instance=%q,%s}`, name, instance, labels)
			values[series] = strings.TrimSpace(line[cut:])
			if name == startTime {
				values[series] = strconv.Itoa(p.started)
			}
		}
	}
	for range minutes {
		l.minutes = append(l.minutes, values)
	}
}

// alert returns the labels by which the checks know an alert.
func alert(name string, labels ...string) string {
	return fmt.Sprintf(`{alertname="DelayScheduler%s",%s}`, name, strings.Join(labels, ","))
}

// expect checks that the query now has each of the alerts once, and no other.
func (l *timeline) expect(query string, alerts ...string) {
	samples := []map[string]any{}
	for _, labels := range alerts {
		samples = append(samples, map[string]any{"labels": labels, "value": 1})
	}
	l.checks = append(l.checks, map[string]any{
		"expr":        "count by (alertname, group_id, target, business, reason) (" + query + ")",
		"eval_time":   fmt.Sprint(len(l.minutes)-1, "m"),
		"exp_samples": samples,
	})
}

// firing checks that exactly these alerts fire now.
func (l *timeline) firing(alerts ...string) { l.expect(`ALERTS{alertstate="firing"}`, alerts...) }

// fired checks that exactly these alerts have fired so far.
func (l *timeline) fired(alerts ...string) {
	l.expect(`count_over_time(ALERTS{alertstate="firing"}[2d])`, alerts...)
}

// values returns a series in promtool's notation.
func (l *timeline) values(series string) string {
	var all []string
	missing := "_"
	for _, minute := range l.minutes {
		if value, ok := minute[series]; ok {
			all = append(all, value)
			missing = "stale"
		} else {
			all = append(all, missing)
			missing = "_"
		}
	}
	return strings.Join(all, " ")
}

// verify runs the checks.
func (l *timeline) verify() {
	l.t.Helper()
	var input []map[string]string
	listed := map[string]bool{}
	for _, minute := range l.minutes {
		for series := range minute {
			if !listed[series] {
				listed[series] = true
				input = append(input, map[string]string{"series": series, "values": l.values(series)})
			}
		}
	}
	text, err := json.Marshal(map[string]any{
		"rule_files": []string{write(l.t, l.rules)}, "evaluation_interval": fmt.Sprint(l.step, "m"),
		"tests": []map[string]any{{"interval": "1m", "input_series": input, "promql_expr_test": l.checks}},
	})
	require.NoError(l.t, err)
	out, err := exec.Command(program(l.t, "promtool"), "test", "rules", write(l.t, string(text))).CombinedOutput()
	require.NoError(l.t, err, "%s", out)
}
