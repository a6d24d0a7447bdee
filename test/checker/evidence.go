package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"time"
)

const (
	// These limit a failed run's output: the violations of each kind that are saved to a file, and the lines printed to stderr.
	detailed = 200
	printed  = 20
)

// clock formats epoch ms as a time of day, in the format of the brokers' logs.
func clock(ms int64) string { return time.UnixMilli(ms).Format("15:04:05.000") }

// history describes one record for a failure report: when it was appended, copied, deleted, cancelled and delivered.
func history(w sourceRecord, copies []arrived) string {
	var b strings.Builder
	fmt.Fprintf(&b, "    delay-id %s, appended %s, due %s", w.id(), clock(w.record.Timestamp.UnixMilli()), clock(w.due))
	if name := value(w.record, nameHeader); name != "" {
		fmt.Fprintf(&b, ", named %s", name)
	}
	for _, c := range w.copies {
		fmt.Fprintf(&b, "; copied to %d at %s", c.offset, clock(c.at))
	}
	for _, v := range w.versions[min(1, len(w.versions)):] {
		fmt.Fprintf(&b, "; change to %s reported as %q", clock(v.due), v.outcome)
	}
	for _, a := range w.answers {
		fmt.Fprintf(&b, "; pending cancel of %s reported as %q (%s) by %s", a.Position, a.Outcome, a.Detail, clock(a.at))
	}
	if w.deleted > 0 {
		fmt.Fprintf(&b, "; original deleted by %s", clock(w.deleted))
	}
	if w.endedBy != nil {
		fmt.Fprintf(&b, "; cancelled by %d at %s", w.endedBy.offset, clock(w.endedBy.acked))
	}
	for _, c := range copies {
		fmt.Fprintf(&b, "; arrived in %s/%d/%d at %s from producer %d/%d", c.topic, c.partition, c.offset, clock(c.at), c.record.ProducerID, c.record.ProducerEpoch)
	}
	return b.String()
}

// keepEvidence saves a failed run's violations, faults and broker logs beside the schedulers' logs.
func (r *run) keepEvidence(v Result) error {
	files := map[string]string{"violations.log": v.details, "faults.log": strings.Join(r.faults.lines, "\n")}
	if r.server != nil {
		files["brokers.log"] = r.server.Output(math.MaxInt32)
	}
	var err error
	for name, content := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(r.o.dir, name), []byte(content+"\n"), 0o600))
	}
	lines := strings.SplitAfter(v.details, "\n")
	fmt.Fprint(os.Stderr, strings.Join(lines[:min(len(lines), printed)], ""))
	fmt.Fprintln(os.Stderr, "logs are in", r.o.dir)
	return err
}
