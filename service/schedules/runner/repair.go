package runner

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/human"
	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/produce"
)

const (
	// One write of repairs ends once it has repairRecords or repairBytes.
	repairRecords = 1000
	repairBytes   = 4 << 20
	// repairTimeout bounds one write of repairs, and repairBackoff is the time until the next after a failure.
	repairTimeout = 30 * time.Second
	repairBackoff = 5 * time.Second
)

// repairer writes a partition's repairs (see spec.Ledger) in the background, so that a schedule topic that cannot be written delays
// no run. A repair counts as done only when it is read from the log.
type repairer struct {
	result  chan error // nil unless a write was started and its result is not taken
	cancel  func()
	retryAt time.Time
}

// repairs returns records that state the version in force, for some of the schedules that need it. The choice is random, so one
// that the topic rejects keeps no other waiting.
func (t *table) repairs() (records []delay.Outgoing) {
	names, _ := t.ledger.Unrepaired()
	bytes := 0
	for name := range names {
		var d *spec.Definition
		if e := t.entries[name]; e != nil && e.timing != nil {
			d = new(e.definition(name))
			bytes += len(e.body)
		}
		records = append(records, t.ledger.Repair(name, d))
		bytes += len(name)
		if len(records) == repairRecords || bytes >= repairBytes {
			break
		}
	}
	return records
}

// wantsRepair reports whether a round would start a write of repairs.
func (p *partition) wantsRepair() bool {
	r := &p.repairer
	_, unrepaired := p.table.ledger.Unrepaired()
	writing := r.result != nil && len(r.result) == 0
	return unrepaired > 0 && !writing && !time.Now().Before(r.retryAt)
}

// collectRepairs takes the result of a finished write. The log's end must be requested afterwards, or the same repairs would be
// written again.
func (p *partition) collectRepairs() {
	r := &p.repairer
	select {
	case err := <-r.result:
		r.result = nil
		if err != nil {
			r.retryAt = time.Now().Add(repairBackoff)
		}
		p.status.update(func(s *state) { s.repairErr = err })
	default:
	}
}

// startRepairs needs a table that has read the log to its end.
func (p *partition) startRepairs(ctx context.Context) {
	r := &p.repairer
	_, unrepaired := p.table.ledger.Unrepaired()
	p.status.update(func(s *state) {
		s.unrepaired = unrepaired
		if unrepaired == 0 {
			s.repairErr = nil
		}
	})
	if r.result != nil || !p.wantsRepair() {
		return
	}
	records := p.table.repairs()
	p.log.Info("writing schedules again, to keep an operator's pause or the last valid version", zap.Int("schedules", len(records)))
	result := make(chan error, 1)
	ctx, cancel := context.WithTimeout(ctx, repairTimeout)
	r.result = result
	r.cancel = cancel
	go func() {
		defer cancel()
		result <- p.appendTo(ctx, p.topic, p.id, records)
	}()
}

// stopRepairs abandons the write in progress. The partition's next owner finds in the log what is left.
func (p *partition) stopRepairs() {
	if r := &p.repairer; r.result != nil {
		r.cancel()
		<-r.result //nolint:errcheck // The error is that of the cancellation.
		r.result = nil
	}
}

func (s *state) describeRepairs() string {
	return fmt.Sprintf("%s written again, to keep a pause or the last valid version beyond compaction: %v",
		human.Plural(s.unrepaired, "schedule cannot be", "schedules cannot be"), s.repairErr)
}

// appender returns a function that writes records to a partition, outside any transaction, and returns the first error.
func appender(cluster connection.Options) func(context.Context, string, int32, []delay.Outgoing) error {
	return func(ctx context.Context, topic string, partition int32, records []delay.Outgoing) error {
		writer, err := produce.NewWriter(ctx, cluster, topic, repairBytes/repairRecords)
		if err != nil {
			return err
		}
		var sending sync.WaitGroup
		defer sending.Wait()
		defer writer.Close()
		sending.Go(func() {
			for _, r := range records {
				if writer.WriteTo(ctx, partition, r) != nil {
					return // ctx has ended, which the loop below reports.
				}
			}
		})
		for range records {
			select {
			case written := <-writer.Results():
				err = cmp.Or(err, written.Err)
			case <-ctx.Done():
				return cmp.Or(err, context.Cause(ctx))
			}
		}
		return err
	}
}
