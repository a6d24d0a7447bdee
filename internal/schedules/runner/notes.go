package runner

import (
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
	"delay-scheduler/internal/schedules/spec"
)

// Notes lists the partitions that are near a limit, or in which a producer has ended an operator's pause.
func (r *Runner) Notes() (notes []figures.Schedules) {
	for _, m := range r.members() {
		if n := m.partition.status.get().notes; n.NearLimit() || n.PausesEnded > 0 {
			notes = append(notes, n)
		}
	}
	return notes
}

// notes needs a finished round, after which only the schedules with a run left are in the queue.
func (p *partition) notes(now int64) figures.Schedules {
	t := p.table
	n := figures.Schedules{Topic: p.topic, Partition: p.id, Ended: max(t.counts.valid-len(t.queue), 0), PausesEnded: len(t.pauses.Ended(now))}
	n.CountPercent, n.BytesPercent = t.quota.PercentUsed()
	return n
}

// observePause takes a record that the table has applied. It logs the end of a pause, unless an earlier owner has read the record.
func (p *partition) observePause(rec *delay.Record) {
	var timing *spec.Timing
	if e := p.table.entries[string(rec.Key)]; e != nil {
		timing = e.timing
	}
	ends := p.table.pauses.Apply(rec, timing)
	if ends && rec.Offset >= p.letters.from {
		p.log.Warn("a producer has ended an operator's pause by writing the schedule again: scheduler schedules list names it", zap.Int64("offset", rec.Offset))
	}
}
