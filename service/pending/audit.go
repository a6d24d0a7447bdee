package pending

import (
	"context"
	"errors"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/produce"
)

// auditedWrite is the result of writing a record with the operator's name and reason.
type auditedWrite struct {
	produce.Written

	omitted string // a message that says which operator details were left out to fit max.message.bytes; usually empty
}

// writeAudited appends records in order, and adds to each a delay-change header with the operator's name and
// reason. If Kafka rejects a record as too large, it is written again with fewer of these details, so the header
// never prevents a change.
func (c *changer) writeAudited(ctx context.Context, records ...delay.Outgoing) (results []auditedWrite) {
	own := audit.Entry{Action: string(c.Action), By: c.By, Reason: c.Reason, At: c.began}
	var run []delay.Outgoing
	failed := false
	for i, out := range records {
		out.Timestamp = wall.Now().UnixMilli() // It is compared with due times.
		if c.By != "" {
			out = audit.Write(out, append(audit.Of(out.Headers), own)...)
		}
		run = append(run, out)
		// A record that is larger than any accepted so far may be rejected and written again. So wait for its result before writing
		// more: otherwise later records would get into the log ahead of its second attempt.
		size := memoryOf(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
		if i < len(records)-1 && (failed || size <= max(c.fitted, typicalRecord)) {
			continue
		}
		for k, written := range c.write(ctx, run...) {
			if k == len(run)-1 && written.Err == nil {
				c.fitted = max(c.fitted, size)
			}
			result := c.shorten(ctx, run[k], own, written)
			results = append(results, result)
			failed = failed || result.Err != nil
		}
		run = nil
	}
	return results
}

// shorten writes a record again if its first write failed as too large. The second attempt has only the operator's name in
// the delay-change header, and the third has no such header.
func (c *changer) shorten(ctx context.Context, out delay.Outgoing, own audit.Entry, first produce.Written) auditedWrite {
	w := auditedWrite{Written: first}
	own.Reason = ""
	if isTooLarge(w.Err) {
		w = auditedWrite{c.write(ctx, audit.Write(out, own))[0], "the record is near max.message.bytes, so it has the operator's name but no reason or earlier change"}
	}
	if isTooLarge(w.Err) {
		w = auditedWrite{c.write(ctx, audit.Write(out))[0], "the record is near max.message.bytes, so it does not say who changed it"}
	}
	return w
}

func isTooLarge(err error) bool {
	e, ok := errors.AsType[*kafkaio.Error](err)
	return ok && e.Class == kafkaio.TooLarge
}

// addEnding appends to d.Changes who cancelled or replaced the record and why, if an operator did so.
func (d *Detail) addEnding(ctx context.Context, log Log, p *Partition) error {
	if d.EndedBy.IsZero() {
		return nil
	}
	return p.fetch(ctx, log, []int64{d.EndedBy.Offset}, func(rec *delay.Record) bool {
		// rec cancelled or replaced the record. Take only its last delay-change entry: earlier ones came from the replaced record.
		if all := audit.Of(rec.Headers); len(all) > 0 && !slices.Contains(d.Changes, all[len(all)-1]) {
			d.Changes = append(d.Changes, all[len(all)-1])
		}
		return false
	})
}
