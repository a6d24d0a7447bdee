package pending

import (
	"context"
	"errors"
	"slices"

	"delay-scheduler/delay"
	"delay-scheduler/forward"
	"delay-scheduler/internal/base/audit"
	"delay-scheduler/kafka"
)

// auditedWrite is the result of writing a record with the operator's name and reason.
type auditedWrite struct {
	kafka.Written

	omitted string // says what the record had no room for; usually empty
}

// writeAudited appends records in order, each with a delay-change header for this change after its earlier ones. A record that
// the topic then finds too large is written with less, so that the header never prevents a change.
func (c *changer) writeAudited(ctx context.Context, records ...delay.Outgoing) (results []auditedWrite) {
	own := audit.Entry{Action: string(c.Action), By: c.By, Reason: c.Reason, At: c.began}
	var run []delay.Outgoing
	failed := false
	for i, out := range records {
		if c.By != "" {
			out = audit.Write(out, append(audit.Of(out.Headers), own)...)
		}
		run = append(run, out)
		// Wait for a record of a size that has not fitted yet: later ones would overtake its second attempt.
		size := memoryOf(&delay.Record{Key: out.Key, Value: out.Value, Headers: out.Headers})
		if i < len(records)-1 && (failed || size <= max(c.fitted, typicalRecord)) {
			continue
		}
		for k, written := range c.write(ctx, run...) {
			if k == len(run)-1 && written.Err == nil {
				c.fitted = max(c.fitted, size)
			}
			result := c.shorten(ctx, run[k], own, written)
			results, failed = append(results, result), failed || result.Err != nil
		}
		run = nil
	}
	return results
}

// shorten writes a record again if it was too large: with only the operator's name, and then without that.
func (c *changer) shorten(ctx context.Context, out delay.Outgoing, own audit.Entry, first kafka.Written) auditedWrite {
	w := auditedWrite{Written: first}
	if own.Reason = ""; isTooLarge(w.Err) {
		w = auditedWrite{c.write(ctx, audit.Write(out, own))[0], "the record is near max.message.bytes, so it has the operator's name but no reason or earlier change"}
	}
	if isTooLarge(w.Err) {
		w = auditedWrite{c.write(ctx, audit.Write(out))[0], "the record is near max.message.bytes, so it does not say who changed it"}
	}
	return w
}

func isTooLarge(err error) bool {
	e, ok := errors.AsType[*forward.Error](err)
	return ok && e.Class == forward.TooLarge
}

// addEnding adds to a record's changes the one that cancelled or replaced it, if an operator made that.
func (d *Detail) addEnding(ctx context.Context, log Log, p *Partition) error {
	if d.EndedBy.IsZero() {
		return nil
	}
	return p.fetch(ctx, log, []int64{d.EndedBy.Offset}, func(rec *delay.Record) bool {
		// A replacement also has the earlier changes of the record that it replaces.
		if all := audit.Of(rec.Headers); len(all) > 0 && !slices.Contains(d.Changes, all[len(all)-1]) {
			d.Changes = append(d.Changes, all[len(all)-1])
		}
		return false
	})
}
