package cli

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/dev/measure"
)

const mib = 1 << 20

func printBenchPlan(w io.Writer, o measure.Options) error {
	records := ""
	bytes := ""
	if n := o.Planned(); n > 0 {
		records = strconv.Itoa(n) + " records"
		times := 2.0 // each record is stored in the source and in a target
		if o.Topics.Copy != "" {
			times++
		}
		bytes = fmt.Sprintf(", about %.0f MiB on each replica", float64(n)*float64(o.ValueBytes+100)*times/mib)
	} else {
		records = fmt.Sprintf("%v of records", o.Duration)
	}
	fmt.Fprintf(w, "%s of %d bytes, %s, %s%s. These topics will be created and then deleted:\n\n", records, o.ValueBytes, terminal.Rate(o.Rate), o.Delays, bytes)
	replicas := "default"
	if o.Replication > 0 {
		replicas = strconv.Itoa(int(o.Replication))
	}
	var rows [][]string
	for _, name := range o.Topics.All() {
		rows = append(rows, []string{name, strconv.Itoa(int(o.Partitions)), replicas})
	}
	if err := terminal.Table(w, []string{"TOPIC", "PARTITIONS", "REPLICAS"}, rows); err != nil {
		return err
	}
	_, err := fmt.Fprintln(w)
	return err
}

func benchLine(p measure.PhaseStatus) string {
	line := p.Phase
	if p.Total > 0 {
		line = fmt.Sprintf("%s  %s, %d of %d", terminal.Bar(int64(p.Done), int64(p.Total)), p.Phase, p.Done, p.Total)
	} else if p.Done > 0 {
		line += fmt.Sprintf(", %d records", p.Done)
	}
	if p.Left >= 0 && (p.Total > 0 || p.Left > 0) {
		line += fmt.Sprintf(", %v left", p.Left.Round(time.Second))
	}
	return line
}

func printBench(w io.Writer, r measure.Result) error {
	fmt.Fprintf(w, "%d records of %d bytes, %s, %s, %s, %s\n\n", r.Records, r.ValueBytes, terminal.Rate(r.Rate), r.Delays,
		terminal.Count(r.Partitions, "partition"), terminal.Count(r.Targets, "target"))
	speed := func(name string, s measure.Speed) []string {
		return []string{name, strconv.Itoa(s.Records), terminal.Duration(s.Took), fmt.Sprintf("%.0f", s.PerSecond)}
	}
	rows := [][]string{speed("accepted", r.Accepted), speed("forwarded", r.Forwards)}
	if r.Copy.Records > 0 {
		rows = append(rows, speed("plain copy", r.Copy))
	}
	if err := terminal.Table(w, []string{"", "RECORDS", "IN", "PER SECOND"}, rows); err != nil {
		return err
	}
	fmt.Fprintln(w)
	late := func(name string, l measure.Lateness) []string {
		return []string{name, inMS(l.P50), inMS(l.P99), inMS(l.P999), inMS(l.Max)}
	}
	rows = [][]string{late("after its due time", r.Late)}
	if r.Copy.Records > 0 {
		rows = append(rows, late("plain write", r.Write))
	}
	if err := terminal.Table(w, []string{"APPENDED", "P50", "P99", "P99.9", "MAX"}, rows); err != nil {
		return err
	}
	fmt.Fprintln(w)
	counts := []string{strconv.Itoa(r.Early), strconv.Itoa(r.Lost), strconv.Itoa(r.Duplicates), strconv.Itoa(r.DeadLetters), memoryCell(r.Memory)}
	if err := terminal.Table(w, []string{"EARLY", "LOST", "TWICE", "REFUSED", "MEMORY AT MOST"}, [][]string{counts}); err != nil {
		return err
	}
	fmt.Fprintln(w)
	return terminal.Lines(w, benchNotes(r)...)
}

func inMS(ms int64) string { return strconv.FormatInt(ms, 10) + " ms" }

func memoryCell(m measure.Memory) string {
	if m.Most == 0 {
		return "unknown"
	}
	return fmt.Sprintf("%d MiB (%d MiB before)", m.Most/mib, m.Before/mib)
}

// benchNotes returns the lines that say whether the guarantees held, and the caveats on the benchmark's figures.
func benchNotes(r measure.Result) (lines []string) {
	if broken := r.Broken(); len(broken) > 0 {
		lines = append(lines, "FAILED: "+strings.Join(broken, ", ")+".")
	} else {
		lines = append(lines, "No record was early, lost, duplicated or refused.")
	}
	if share := r.CopyShare(); share > 0 && r.Rate == 0 {
		lines = append(lines, fmt.Sprintf("Forwarding was %.2f times as fast as the plain copy.", share))
	}
	if r.Early > 0 {
		lines = append(lines, fmt.Sprintf("One record arrived %d ms early by the broker clock. Check that the scheduler and broker clocks are synchronised.", r.EarlyMost))
	}
	if r.RefusedReason != "" {
		lines = append(lines, "First refused record: "+r.RefusedReason)
	}
	if !r.BrokerStamped {
		lines = append(lines, "The brokers do not set append times, so lateness is measured at the scheduler's send.")
	}
	if r.ClockBehind > 0 {
		lines = append(lines, fmt.Sprintf("The brokers' clock is at least %d ms behind this machine's.", r.ClockBehind))
	}
	switch {
	case r.Memory.Of != "":
		lines = append(lines, "Memory was measured for "+r.Memory.Of+".")
	case r.Memory.Why != "":
		lines = append(lines, "Memory use is unknown: "+r.Memory.Why+" (pass the scheduler's URL with --metrics).")
	}
	return lines
}
