package deadletter

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter/internal/edit"
	"delay-scheduler/service/deadletter/internal/precheck"
)

// applySealed applies the operator's edit (Request.Sealed), if there is one, to out. rec is the dead letter that out was made
// from, and is needed to decrypt the edit.
func (l *loader) applySealed(rec *delay.Record, out *delay.Outgoing) error {
	if l.req.Sealed == nil {
		return nil
	}
	patch, err := edit.Open(l.req.Sealed.Patch, rec)
	if err == nil {
		patch.Apply(out, l.id)
	}
	return err
}

const warnRestoredDigits = `the precheck rounded numbers, as in 12.5 for 12.50, so they keep their original digits: to send such a change, answer with "value_base64"`

// precheck passes each record of the current batch to the shell command given with "dlq replay --precheck". It keeps the records
// that the command accepts or edits, and skips those that it rejects.
func (l *loader) precheck(ctx context.Context) error {
	asked := l.next
	l.next = &replayBatch{log: l.log, skips: asked.skips}
	question := func(i int) precheck.Question {
		q := precheck.Question{Position: asked.position(i), Record: asked.records[i]}
		if l.checkEdits() == nil { // Decode only if edits are allowed, so that plain replays do not need the Schema Registry.
			q.JSON = l.editor.Decoded(ctx, q.Record.Value, q.Record.Headers)
		}
		return q
	}
	err := l.check.Check(ctx, len(asked.records), question, func(i int, a precheck.Answer) (err error) {
		b := l.next
		out := asked.records[i]
		at := asked.position(i)
		if a.Edit != nil {
			if a.Rejected, err = l.applyAnswer(ctx, at, &out, a.Edit); err != nil {
				return fmt.Errorf("apply the precheck's edit of %s: %w", at, err)
			}
		}
		if a.Rejected != "" {
			b.skips = append(b.skips, Skip{Position: at, Why: maskRejection(l.editor.Mask, a.Rejected, &asked.records[i])})
			return nil
		}
		b.add(out, asked.letters[i], sizeOf(out.Key, out.Value, out.Headers))
		if b.bytes >= maxBatchBytes { // Edits can make the records much larger.
			return l.handOver(ctx)
		}
		return nil
	})
	if err == nil {
		return nil
	}
	// Mask the error, because it is stored with the replay. It quotes the output of the user's --precheck command, which has seen
	// the records unmasked.
	if text := l.editor.Mask.Redact(err.Error()); text != err.Error() {
		return maskedError{text, err}
	}
	return err
}

// maskedError wraps an error, and replaces its text with one in which sensitive values are hidden.
type maskedError struct {
	text  string
	cause error
}

func (e maskedError) Error() string { return e.text }
func (e maskedError) Unwrap() error { return e.cause }

// applyAnswer edits an outgoing record as requested by the shell command given with "dlq replay --precheck". If that edit is
// invalid, applyAnswer returns the reason for skipping the record.
func (l *loader) applyAnswer(ctx context.Context, at delay.Position, out *delay.Outgoing, c *edit.Change) (refused string, _ error) {
	if err := l.checkEdits(); err != nil {
		return "", err
	}
	patch, found, err := l.editor.Prepare(ctx, out.Value, out.Headers, c)
	if why, ok := errors.AsType[edit.Refusal](err); ok {
		return "the precheck's edit was refused: " + string(why), nil
	}
	if err != nil {
		return "", err
	}
	if patch.RestoredDigits {
		l.warn([]string{warnRestoredDigits})
	}
	if len(found) > 0 {
		patch.Apply(out, l.id)
		if len(l.next.edits) >= MaxEditedRecords {
			found = nil // Beyond MaxEditedRecords, the replay's history counts an edit but does not store what it changed.
		}
		l.next.edits = append(l.next.edits, editedRecord(at, found))
	}
	return "", nil
}

// recordEdits stores a batch's edits in the replay's history. It runs before the batch is sent, so that a crash cannot leave
// an edited record in Kafka without a history entry.
func (l *loader) recordEdits(ctx context.Context, b *replayBatch) error {
	if len(b.edits) == 0 {
		return nil
	}
	return l.retryStore(ctx, func(ctx context.Context) error { return l.journal.Edited(ctx, l.id, b.log, b.edits) })
}
