package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"delay-scheduler/service/admin/retention"
	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/cluster/preflight"
)

const retentionSetting = "retention.ms"

func printPlan(w io.Writer, plan preflight.TopicPlan) error {
	var rows [][]string
	for _, p := range plan.Topics {
		state := "exists"
		switch {
		case !p.Exists:
			state = "to be created"
		case len(p.Drift) > 0:
			state = "differs"
		}
		var sets []string
		for _, key := range slices.Sorted(maps.Keys(p.Configs)) {
			sets = append(sets, key+"="+readableSetting(key, p.Configs[key]))
		}
		if len(sets) == 0 {
			sets = []string{"unchanged"}
		}
		rows = append(rows, []string{p.Name, p.Role, state, strconv.Itoa(int(p.Partitions)), strconv.Itoa(int(p.Replication)), strings.Join(sets, " ")})
	}
	if err := terminal.WrappedTable(w, []string{"TOPIC", "FOR", "STATE", "PARTITIONS", "REPLICATION", "SETTINGS"}, rows); err != nil {
		return err
	}
	if err := printRetention(w, plan); err != nil {
		return err
	}
	if err := printDrift(w, plan); err != nil {
		return err
	}
	for _, n := range plan.Notes {
		if _, err := fmt.Fprintln(w, "\nnote:", terminal.Escape(n)); err != nil {
			return err
		}
	}
	return nil
}

func printDrift(w io.Writer, plan preflight.TopicPlan) error {
	if n, _ := plan.Drifts(); n == 0 {
		return nil
	}
	if _, err := fmt.Fprintln(w); err != nil {
		return err
	}
	var rows [][]string
	for _, p := range plan.Topics {
		for _, d := range p.Drift {
			do := d.Do
			switch {
			case d.Automatic:
				do = "topics create changes it"
			case d.Fixable:
				do = "topics create --fix-drift changes it"
			}
			switch {
			case d.Optional && d.Setting == "segment.ms":
				do = "optional, to save disk: " + do
			case d.Optional:
				do = "optional: " + do
			}
			rows = append(rows, []string{p.Name, d.Setting, readableSetting(d.Setting, d.Is), readableSetting(d.Setting, d.Want), do})
		}
	}
	return terminal.WrappedTable(w, []string{"TOPIC", "SETTING", "IS", "SHOULD BE", "WHAT TO DO"}, rows)
}

// printRetention explains each distinct retention in the plan, and lists the topics that have it.
func printRetention(w io.Writer, plan preflight.TopicPlan) error {
	var reasons []string
	topics := map[string][]string{}
	for _, p := range plan.Topics {
		if p.RetentionReason == "" {
			continue
		}
		reason := readableRetention(p.Configs[retentionSetting]) + ": " + p.RetentionReason
		if topics[reason] == nil {
			reasons = append(reasons, reason)
		}
		topics[reason] = append(topics[reason], p.Name)
	}
	for _, reason := range reasons {
		text := fmt.Sprintf("Retention of %s is %s.", strings.Join(topics[reason], ", "), reason)
		if _, err := fmt.Fprintf(w, "\n%s\n", terminal.Wrap(text, terminal.TextWidth(w))); err != nil {
			return err
		}
	}
	return nil
}

// readableSetting returns a topic setting's value. For retention.ms and segment.ms it appends a readable duration, but keeps the
// milliseconds for use with Kafka's tools.
func readableSetting(key, value string) string {
	if text := readableRetention(value); (key == retentionSetting || key == "segment.ms") && text != "" {
		return value + " (" + text + ")"
	}
	return value
}

// readableRetention formats a retention.ms such as 7d1h. It returns "" for anything but a number.
func readableRetention(ms string) string {
	switch kept, limited, ok := preflight.Retention(map[string]string{retentionSetting: ms}); {
	case !ok:
		return ""
	case limited:
		return retention.Text(kept)
	}
	return retention.Text(retention.Unlimited)
}
