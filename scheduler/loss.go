package scheduler

import (
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
)

// lossReportedFor is how long a loss keeps the process degraded.
const lossReportedFor = 10 * time.Minute

// losses counts and logs pending records that Kafka no longer has.
type losses struct {
	*scope

	records int64
	last    time.Duration // boot time
}

func (l *losses) add(records int64, cause string) {
	if records > 0 {
		l.count(records)
		l.log.Error("pending records are lost: "+cause, zap.Int64("records", records))
	}
}

// addRecord logs only the first loss, because retention deletes whole segments.
func (l *losses) addRecord(e bucket.Entry, target string) {
	if l.count(1); l.records == 1 {
		l.log.Error("a pending record is lost: retention or a deletion removed it from the source log",
			zap.Int64("offset", e.Offset), zap.Int64("due_ms", e.Due), zap.String("target", target))
	}
}

func (l *losses) count(records int64) {
	l.metrics.gone.Add(float64(records))
	l.records, l.last = l.records+records, l.clock.Boot()
}
