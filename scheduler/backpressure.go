package scheduler

import "time"

const (
	// maxSlowdown is how many times as long reading may take because it waits for the sender. It bounds how much later a record
	// at the end of the log is found.
	maxSlowdown = 2
	// maxReadWait limits a single wait. A fetch that takes longer says nothing about the reader's usual speed.
	maxReadWait = time.Second
	// The reader's own speed is an average over at least minTimedBatches, and about the last maxTimedBatches.
	minTimedBatches = 3
	maxTimedBatches = 32
)

// backpressure decides how long a rebuild may wait for the sender. A reader that outran the sender would drop payloads that
// are already due, and those would have to be fetched again. Times are on the boot clock.
type backpressure struct {
	records int           // in the last batch; 0: the reader does not lag
	takenAt time.Duration // when the last batch was taken

	// interval is the time between batches before the first wait. Later ones do not count, because the stream fetches during a wait.
	interval time.Duration
	timed    int
	waited   bool

	until   time.Duration // when the next batch must be taken
	waiting bool
}

// observe notes that the reader has taken a batch.
func (w *backpressure) observe(b *Batch, boot time.Duration) {
	if b.Err != nil || b.Next >= b.LogEnd {
		*w = backpressure{}
		return
	}
	took := boot - w.takenAt
	switch {
	case w.records == 0, !w.waited && took > maxReadWait:
		*w = backpressure{}
	case !w.waited:
		w.timed = min(w.timed+1, maxTimedBatches)
		w.interval += (took - w.interval) / time.Duration(w.timed)
	}
	w.records = len(b.Records)
	w.takenAt = boot
	// Unused time is kept, because acknowledgements come in bursts.
	w.until = min(max(w.until, boot)+maxSlowdown*w.interval, boot+maxReadWait)
}

func (w *backpressure) mayWait(boot time.Duration) bool {
	return w.timed >= minTimedBatches && boot < w.until
}

// readRate returns the reader's own speed, in records per second.
func (w *backpressure) readRate() float64 { return float64(w.records) / w.interval.Seconds() }

// lags reports whether the reader is working through records that were already in the log.
func (r *reader) lags() bool { return r.backpressure.records > 0 && !r.halted() }

// awaitSender decides whether the reader takes no batch until the next turn, and returns when that turn must be.
func (p *partition) awaitSender(boot time.Duration) (wakeAt time.Duration) {
	w := &p.reader.backpressure
	p.store.ReleaseBatch()
	w.waiting = false
	if !w.mayWait(boot) || p.mustRead(boot) {
		return never
	}
	if !p.store.SenderIsBusy(w.readRate()) {
		return never
	}
	w.waiting = p.store.ReserveBatch(w.records)
	if !w.waiting {
		return never
	}
	w.waited = true
	return w.until
}

// mustRead reports whether sending has stopped, or anything depends on the unread records.
func (p *partition) mustRead(boot time.Duration) bool {
	switch {
	case p.reader.busy:
	case p.intake.rebuild.done: // A slowed reader could fall ever further behind new timers and cancels.
	case p.phase != running, !p.maySend(boot):
	case p.barrier.blocked >= 0, p.barrier.waiting:
	case p.carrier != nil: // Kafka may delete an unread record before it is carried.
	default:
		return false
	}
	return true
}
