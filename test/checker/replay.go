package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"

	"github.com/twmb/franz-go/pkg/kgo"
)

// replay replays all dead letters, and adds the result to v. A failure is a violation, so that the rest of the verdict is kept.
func (r *run) replay(ctx context.Context, v *Result, want map[int]sourceRecord, got map[int][]arrived) {
	replayed, err := r.runReplay(ctx)
	if err != nil {
		v.fault(&v.Exits, "replay the dead letters: %v", err)
		return
	}
	for _, c := range replayed[unnumbered] {
		v.fault(&v.Leaked, "the replay wrote a record that nobody asked for: %q", c.record.Headers)
	}
	for n, w := range want {
		v.checkReplay(n, w, got[n], replayed[n])
	}
}

// runReplay runs `scheduler dlq replay`, and returns what it sent by record number. It sends to a topic of its own, because the
// sources would refuse most of the records again.
func (r *run) runReplay(ctx context.Context) (map[int][]arrived, error) {
	ctx, cancel := context.WithTimeout(ctx, readWait)
	defer cancel()
	for _, stale := range []string{"--stale=false", "--stale"} {
		var messages bytes.Buffer
		cmd := exec.CommandContext(ctx, r.o.bin, "dlq", "replay", r.deadLetters(), "--to", r.replayTarget(),
			"--scan", "--again", "--yes", stale, "-c", r.procs[0].configFile(), "-o", "json")
		cmd.Stderr = &messages
		out, err := cmd.Output()
		var done struct {
			State                   string
			Skipped, Expired, Named int
		}
		onlyStaleLeft := json.Unmarshal(out, &done) == nil && done.State == "done" && done.Skipped == done.Expired+done.Named
		if err != nil && !onlyStaleLeft {
			return nil, fmt.Errorf("%w: %s%s", err, out, &messages)
		}
	}
	r.faults.note(nil, "replayed the dead letters")
	topics := []string{r.replayTarget()}
	ends, err := r.ends(ctx, topics)
	if err != nil {
		return nil, err
	}
	replayed := map[int][]arrived{}
	err = r.consume(ctx, topics, func(rec *kgo.Record) {
		if p := (topicPartition{rec.Topic, rec.Partition}); rec.Offset+1 >= ends[p] {
			delete(ends, p)
		}
		if !rec.Attrs.IsControl() {
			n := r.number(rec)
			replayed[n] = append(replayed[n], arrived{rec.Topic, rec.Partition, rec.Offset, rec.Timestamp.UnixMilli(), rec})
		}
	}, func() bool { return len(ends) == 0 }, kgo.KeepControlRecords())
	return replayed, err
}

// checkReplay checks that a dead-lettered record was replayed with the producer's bytes, at most once for each of its dead letters.
// A crash can leave several, which the replay may merge.
func (v *Result) checkReplay(n int, w sourceRecord, copies, replayed []arrived) {
	letters := map[string]bool{}
	for _, c := range copies {
		if c.deadLetter() {
			letters[fmt.Sprintf("%s/%d/%d", c.topic, c.partition, c.offset)] = true
		}
	}
	if len(letters) > 0 && len(replayed) == 0 {
		v.fault(&v.Lost, "record %d was dead-lettered, but not replayed", n)
	}
	for _, c := range replayed {
		v.Replayed++
		v.replayed.add(c.record)
		from := value(c.record, "replayed-from")
		if !letters[from] {
			v.fault(&v.Forbidden, "record %d was replayed from %q, which is not its dead letter or was replayed before", n, from)
		}
		delete(letters, from)
		if why := bytesDiffer(w, c, expectedOnReplay(w, c)); why != "" {
			v.fault(&v.Changed, "the replay of record %d: %s", n, why)
		}
		if w.record.Key != nil && c.partition != javaPartition(w.record.Key, targetPartitions) {
			v.fault(&v.Misplaced, "the replay of record %d is in partition %d", n, c.partition)
		}
	}
}

// expectedOnReplay returns the headers that c must have after a replay to a business topic.
func expectedOnReplay(w sourceRecord, c arrived) []kgo.RecordHeader {
	var out []kgo.RecordHeader
	for _, h := range w.record.Headers {
		switch h.Key {
		case "target-topic", "delay-ms", "delay-expires-at", nameHeader, retryCountHeader:
		default:
			out = append(out, h)
		}
	}
	out = append(out, origin(w)...)
	return append(out, text("replay-count", "1"), anyValue(c, "replay-time"), anyValue(c, "replayed-from"))
}
