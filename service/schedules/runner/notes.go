package runner

import "delay-scheduler/internal/figures"

// Notes lists the partitions that are near a limit.
func (r *Runner) Notes() (notes []figures.Schedules) {
	for _, m := range r.members() {
		if n := m.partition.status.get().notes; n.NearLimit() {
			notes = append(notes, n)
		}
	}
	return notes
}

// notes needs a finished round, after which only the schedules with a run left are in the queue.
func (p *partition) notes() figures.Schedules {
	t := p.table
	n := figures.Schedules{Topic: p.topic, Partition: p.id, Ended: max(t.counts.valid-len(t.queue), 0)}
	n.CountPercent, n.BytesPercent = t.ledger.Quota.PercentUsed()
	return n
}
