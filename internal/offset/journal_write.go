package offset

import (
	"context"
	"errors"
	"fmt"
)

// Write is a job that appends records to the progress topic for a Journal. Its method Run may be called from any goroutine.
type Write struct {
	now                int64
	delta, part, batch []span
	position, partEnd  int64 // the source offsets at which delta and part end; partEnd is 0 unless part belongs to a full listing
	parent             link
	verify             []link
	storesOld          bool // its only record is a predicted commit

	// Only the goroutine that owns the Journal uses the next two fields.
	checkpoint *Set
	abandoned  bool

	// While the method Run is running, only Run may use the fields below.
	records  []record
	links    []link
	happened int // records[happened:] list an open transaction's offsets; the earlier records list completed ones
	err      error
}

func (w *Write) abandon() *Write {
	if w != nil {
		w.abandoned = true
	}
	return w
}

// Run writes a source partition's completed offsets to the progress topic. It then reads back the record written before them, to
// detect that the progress topic was truncated or recreated. In that case the error wraps ErrProgressGone.
func (w *Write) Run(ctx context.Context, log ProgressLog, source string, partition int32) error {
	w.err = w.run(ctx, log, source, partition)
	return w.err
}

func (w *Write) run(ctx context.Context, log ProgressLog, source string, partition int32) error {
	if len(w.delta) > 0 {
		w.records = appendRecords(w.records, deltaRecord, w.delta, w.position, w.now)
	}
	if len(w.part) > 0 {
		w.records = appendRecords(w.records, snapshotRecord, w.part, w.partEnd, w.now)
	}
	w.happened = len(w.records)
	if len(w.batch) > 0 {
		w.records = appendRecords(w.records, deltaRecord, w.batch, w.position, w.now)
	}
	parent := w.parent
	for i := range w.records {
		w.records[i].parent = parent
		value := w.records[i].value()
		sum := sumOf(value)
		key := fmt.Appendf(nil, "%s/%d/%x", source, partition, sum)
		at, err := log.AppendProgress(ctx, source, partition, key, value)
		if err != nil {
			return err
		}
		parent = link{Address: at, sum: sum}
		w.links = append(w.links, parent)
	}
	for _, l := range w.verify {
		if _, err := readRecord(ctx, log, l); err != nil {
			return w.explain(ctx, log, err)
		}
	}
	return nil
}

// explain classifies err, a failure to read an older record of the progress topic. It tests whether the record just written is
// readable. If so, only the older record is unavailable, for example because its partition has no leader. explain then wraps
// ErrProgressGone around err, so that the journal writes all completed offsets again.
func (w *Write) explain(ctx context.Context, log ProgressLog, err error) error {
	if len(w.links) == 0 || errors.Is(err, ErrProgressGone) {
		return err
	}
	if _, again := readRecord(ctx, log, w.links[len(w.links)-1]); again != nil {
		return err
	}
	return fmt.Errorf("%w, or unavailable: %w", ErrProgressGone, err)
}
