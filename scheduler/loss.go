package scheduler

import "go.uber.org/zap"

// reportLoss counts and logs pending records that Kafka no longer has.
func (p *partition) reportLoss(records int64, cause string) {
	if records == 0 {
		return
	}
	p.metrics.gone.Add(float64(records))
	p.lost = losses{records: p.lost.records + records, last: p.s.parts.Clock.Boot(), told: true}
	p.log.Error("pending records are lost: "+cause, zap.Int64("records", records))
}

// topicDeleted ends all work on the partition. A topic of the same name may exist again.
func (p *partition) topicDeleted() {
	if p.phase == gone {
		return
	}
	p.commits.fenced = true
	p.port.Withdraw()
	p.setPhase(gone, p.s.parts.Clock.Boot())
	p.log.Warn("the source topic was deleted", zap.Stringer("topic_id", p.claim.TopicID))
	p.reportLoss(int64(p.tracker.Pending()), "their source topic was deleted")
}
