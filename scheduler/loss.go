package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/bucket"
	"delay-scheduler/internal/kafkaio"
)

// lossReportedFor is how long the process reports itself degraded after pending records were lost.
const lossReportedFor = 10 * time.Minute

type losses struct {
	*scope

	recent  *recentLosses
	records int64 // pending records lost since the partition was assigned
}

func (l *losses) add(records int64, cause string) {
	if records > 0 {
		l.count(records)
		l.log.Error("pending records are lost: "+cause, zap.Int64("records", records))
	}
}

// addRecord counts a lost record. It logs only the first, because retention deletes many records at once.
func (l *losses) addRecord(e bucket.Entry, target string) {
	l.count(1)
	if l.records == 1 {
		l.log.Error("a pending record is lost: retention or a deletion removed it from the source log",
			zap.Int64("offset", e.Offset), zap.Int64("due_ms", e.Due), zap.String("target", target))
	}
}

// addUnread counts offsets that were deleted before they were read. Any of them may have been pending.
func (l *losses) addUnread(offsets, logStart int64) {
	if offsets > 0 {
		l.metrics.lost.Add(float64(offsets))
		l.recent.add(l.claim, loss{unread: offsets, last: l.clock.Boot()})
		l.log.Error("retention or a deletion removed offsets before they were read", zap.Int64("offsets", offsets), zap.Int64("log_start", logStart))
	}
}

// addTruncated counts offsets that a truncation removed before this owner had read them. An earlier owner had left them pending, or
// may have. If one was a copy, its original may not come back either.
func (l *losses) addTruncated(offsets, end int64) {
	if offsets > 0 {
		l.metrics.lost.Add(float64(offsets))
		l.recent.add(l.claim, loss{unread: offsets, last: l.clock.Boot()})
		l.log.Error("a truncation removed offsets that may have been pending", zap.Int64("offsets", offsets), zap.Int64("log_end", end))
	}
}

func (l *losses) count(records int64) {
	l.metrics.gone.Add(float64(records))
	l.records += records
	l.recent.add(l.claim, loss{records: records, last: l.clock.Boot()})
}

// recentLosses remembers lost records so that this process keeps reporting itself degraded after their partition has
// moved. The partition's new owner cannot detect the loss. The zero value is ready to use.
type recentLosses struct {
	mu  sync.Mutex // guards the map
	all map[topicPartition]loss
}

type loss struct {
	records, unread int64
	last            time.Duration // boot time
}

func (r *recentLosses) add(c kafkaio.Claim, l loss) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.all == nil {
		r.all = map[topicPartition]loss{}
	}
	at := topicPartition{c.Topic, c.Partition}
	if before := r.all[at]; l.last-before.last < lossReportedFor {
		l.records += before.records
		l.unread += before.unread
	}
	r.all[at] = l
}

func (r *recentLosses) degradations(boot time.Duration) (out []kafkaio.Trouble) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.all, func(_ topicPartition, l loss) bool { return boot-l.last >= lossReportedFor })
	for at, l := range r.all {
		out = append(out, kafkaio.Trouble{Reason: degradedGoneRecords, Subject: fmt.Sprintf("%s/%d", at.topic, at.partition), Detail: l.describe()})
	}
	slices.SortFunc(out, func(a, b kafkaio.Trouble) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

func (l loss) describe() string {
	var what []string
	if l.records > 0 {
		what = append(what, fmt.Sprintf("%d pending records are not in the log any more and cannot be sent", l.records))
	}
	if l.unread > 0 {
		what = append(what, fmt.Sprintf("%d offsets were deleted before they were read, and any pending records among them are lost", l.unread))
	}
	return strings.Join(what, "; ") + ": the cause is retention, truncation or deletion; sources[].carry prevents losses to retention.ms while a scheduler runs and may write to the topic"
}
