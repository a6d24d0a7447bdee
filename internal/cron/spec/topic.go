package spec

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// CompactionLag is how long a schedule topic must keep outdated schedule records. After a downtime, the runner needs them to
// compute the runs that were missed.
const CompactionLag = 7 * 24 * time.Hour

// TopicSettings returns the settings that a schedule topic needs.
func TopicSettings() map[string]string {
	return map[string]string{
		"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime",
		"min.compaction.lag.ms": strconv.FormatInt(CompactionLag.Milliseconds(), 10),
	}
}

// CheckTopic returns what is wrong with a schedule topic's settings, with the fix. Settings missing from the map are not
// checked. If stops is set, the topic's schedules have no runs until the problem is fixed.
func CheckTopic(settings map[string]string) (problems []string, stops bool) {
	problems, stops = TopicFaults(settings)
	if warning := ShortCompactionLag(settings); warning != "" {
		problems = append(problems, warning)
	}
	return problems, stops
}

// ShortCompactionLag returns a warning if min.compaction.lag.ms is too low, or "". Some clusters do not allow that setting.
func ShortCompactionLag(settings map[string]string) string {
	if lag, err := strconv.ParseInt(settings["min.compaction.lag.ms"], 10, 64); err == nil && lag < CompactionLag.Milliseconds() {
		return fmt.Sprintf("min.compaction.lag.ms is %d, so a longer downtime can lose runs: set it to %d", lag, CompactionLag.Milliseconds())
	}
	return ""
}

// CompactionLagOf returns how many ms after a change a topic certainly still has the replaced record.
func CompactionLagOf(settings map[string]string) int64 {
	lag, _ := strconv.ParseInt(settings["min.compaction.lag.ms"], 10, 64) // A cluster that does not state it promises none.
	return lag
}

// TopicFaults is like CheckTopic, but leaves out ShortCompactionLag.
func TopicFaults(settings map[string]string) (problems []string, stops bool) {
	want := TopicSettings()
	add := func(name, why string) {
		problems = append(problems, fmt.Sprintf("%s is %s, so %s: set it to %s", name, settings[name], why, want[name]))
	}
	if policy, ok := settings["cleanup.policy"]; ok && policy != "compact" {
		stops = !strings.Contains(policy, "compact")
		add("cleanup.policy", "retention deletes schedules")
	}
	if kind, ok := settings["message.timestamp.type"]; ok && kind != "LogAppendTime" {
		stops = true
		add("message.timestamp.type", "the time of a change is unknown")
	}
	return problems, stops
}
