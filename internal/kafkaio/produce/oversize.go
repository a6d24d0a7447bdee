package produce

import (
	"errors"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

const (
	// largeBytes is the size above which a batch may exceed a broker's limit for requests. Azure Event Hubs has the lowest
	// known one, 1,046,528 bytes. A broker does not answer such a request, but closes the connection.
	largeBytes = 1_000_000
	// oversizeCloses is how many closed connections count as proof that a large record is above that limit. The broker has
	// answered on each of them, because opening a connection takes a request.
	oversizeCloses = 3
)

var errAwaitsEpoch = errors.New("a record was abandoned, and later ones wait for other calls whose outcome is unknown")

// largeRecord is what a SyncProducer knows of a batch that is one record above largeBytes. It is zero for other batches.
type largeRecord struct {
	size   int
	closes int // connections that the broker closed instead of answering
}

// noteClose counts a connection that the broker has closed against the large records of its unanswered request.
// Their partitions move to connections of their own, so that a further close leaves no other batch in doubt.
func noteClose(r *request, a response, now time.Time) {
	if !a.written || r.conn.dead || connection.IsTimeout(a.err) {
		return
	}
	for i := range r.parts {
		if b := r.parts[i].batch; b.large.size > 0 && !b.completed {
			b.large.closes++
			b.part.isolation.start(now)
		}
	}
}

// endsInLargeRecord reports whether the last sent batch is a large record. Nothing is sent behind it until it has an outcome:
// a closed connection would leave that batch in doubt too, and only the large record's success could resolve it.
func (p *partitionState) endsInLargeRecord() bool {
	return len(p.window) > 0 && p.window[len(p.window)-1].large.size > 0
}

// abandonOversized stops resending a large record for which the broker keeps closing connections, once its call has ended with
// ErrUncertain. The partition sends nothing more until sequencer.fence has bumped its epoch.
func (ps *partitionScheduler) abandonOversized(p *partitionState, now time.Time) {
	if len(p.window) != 1 {
		return
	}
	b := p.window[0]
	if b.large.closes < oversizeCloses || b.awaited() {
		return
	}
	err := partitionError(p, kafkaio.TooLarge, p.waitReason())
	ps.log.Warn("produce outcome unknown: the record is not sent again", zap.Error(err))
	ps.acks.complete(p.pop(), err, true)
	ps.clearFailure(p)
	p.requireFence(now)
}

// explain adds the likely cause to the error of a partition that waits for this record.
func (l largeRecord) explain(err error) error {
	if l.closes == 0 {
		return err
	}
	return fmt.Errorf("%w; the broker closed the connection at a record of %d bytes: "+
		"if that exceeds its limit for a request (socket.request.max.bytes), set Options.MaxRequestBytes to the limit", err, l.size)
}

// sizeHint is a log field that names the setting for a batch that may be above the broker's limit for requests.
func sizeHint(b *batch) zap.Field {
	if b.bytes <= largeBytes {
		return zap.Skip()
	}
	return zap.String("hint", fmt.Sprintf("a broker closes the connection if a request exceeds its limit, and this batch has %d bytes: "+
		"set forward.max_request_size (Options.MaxRequestBytes in Go) to that limit", b.bytes))
}
