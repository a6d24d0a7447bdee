package deploy

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Targets are scraped every 15 s up to lastScrape, and rules are evaluated every minute. promtool loads samples only up to the
// last of those evaluations, so a test that needs later samples must also check a later minute.
const lastScrape = 5 * time.Minute

var variables = strings.NewReplacer("$job", "j", "$instance", ".*", "$service_instances", ".*", "$__rate_interval", "1m")

// shown returns a query for each value that a panel shows at a moment. A stat with a range query shows the last value that it finds.
func (p panel) shown() (queries []string) {
	for _, target := range p.Targets {
		query := "(" + variables.Replace(target.Expr) + ")"
		if p.Type == "stat" && !target.Instant {
			query = "last_over_time(" + query + "[6h:15s])"
		}
		queries = append(queries, query)
	}
	return queries
}

// green returns the comparisons that keep the values which a panel's thresholds make green, or "" if there are none.
func (p panel) green() string {
	steps := p.FieldConfig.Defaults.Thresholds.Steps
	for i, step := range steps {
		if step.Color != "green" {
			continue
		}
		filter := fmt.Sprint(" >= ", step.Value)
		if i+1 < len(steps) {
			filter += fmt.Sprint(" < ", steps[i+1].Value)
		}
		return filter
	}
	return ""
}

// healthyProcess has every metric of the dashboard. Its next record is always due in half a second. then follows the last scrape.
func healthyProcess(t *testing.T, then string) *ruleTest {
	t.Helper()
	values := map[string]string{}
	for _, name := range regexp.MustCompile(`delay_scheduler_\w+`).FindAllString(file(t, "deploy/grafana/dashboard.json"), -1) {
		values[name] = "0"
		if strings.HasSuffix(name, "_timestamp_seconds") {
			values[name] = "0.5+15"
		}
	}
	values["delay_scheduler_ready"] = "1"
	values["delay_scheduler_budget_limit_bytes"] = "1000"
	delete(values, "delay_scheduler_info")

	r := &ruleTest{interval: "15s"}
	for name, value := range values {
		r.series(name, value+"x20"+then, `job="j"`, podA)
	}
	for _, runs := range []string{`runs="scheduler"`, `runs="dlq"`} {
		r.series("delay_scheduler_info", "1x20"+then, `job="j"`, podA, `group_id="g"`, runs)
	}
	return r
}

func TestDashboardIsGreenOnlyWithCurrentData(t *testing.T) {
	r := healthyProcess(t, " stale")
	for _, p := range panels(t) {
		for _, query := range p.shown() {
			if green := p.green(); green != "" {
				r.expect(lastScrape, query+green, true)
				r.expect(lastScrape+45*time.Second, query+green, false)
				r.expect(lastScrape+10*time.Minute, query+green, false)
			} else if p.Type == "stat" {
				r.expect(lastScrape, query, true)
				r.expect(lastScrape+45*time.Second, query, false)
			}
		}
	}
	r.run(t)
}

func TestDashboardShowsDeadSchedulerBesideRunningDLQService(t *testing.T) {
	r := healthyProcess(t, " stale")
	r.series("delay_scheduler_ready", "0x40", `job="j"`, podB)
	r.series("delay_scheduler_info", "1x40", `job="j"`, podB, `group_id="g"`, `runs="dlq"`)
	want := map[string]string{"Schedulers": " == 0", "DLQ services": " > 0", "Not ready": " == 1"}
	for _, p := range panels(t) {
		if p.Type == "stat" {
			comparison, hasValue := want[p.Title]
			r.expect(lastScrape+45*time.Second, p.shown()[0]+comparison, hasValue)
			r.expect(lastScrape+2*time.Minute, p.shown()[0]+comparison, hasValue)
		}
	}
	r.run(t)
}

// Without a mapping, Grafana gives "No data" the colour of the lowest threshold.
func TestDashboardShowsNoDataInGrey(t *testing.T) {
	const grey = `[{"type": "special", "options": {"match": "null+nan", "result": {"text": "No data", "color": "gray"}}}]`
	for _, p := range panels(t) {
		if p.Type == "stat" {
			require.JSONEq(t, grey, string(p.FieldConfig.Defaults.Mappings), p.Title)
		}
	}
}

func TestDashboardShowsNothingOverdueBetweenScrapes(t *testing.T) {
	r := healthyProcess(t, "")
	for _, p := range panels(t) {
		for _, target := range p.Targets {
			query := "(" + variables.Replace(target.Expr) + ")"
			r.expect(lastScrape, "min_over_time("+query+"[1m:1s]) < -1", false)
			if strings.Contains(query, "_timestamp_seconds") {
				r.expect(lastScrape+14*time.Second, query+" == 0.5", true)
			}
		}
	}
	r.run(t)
}
