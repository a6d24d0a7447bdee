package produce

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
)

// loopEnv holds the settings and services that all parts of the producer's event loop use. Its fields do not change once the
// loop has started, so other goroutines may read them.
type loopEnv struct {
	opts        Options
	config      *sarama.Config
	handle      *connection.Handle
	log         *zap.Logger
	metrics     *metrics
	inbox       *inbox
	metadata    *metadataFetcher
	throttling  *connection.Throttling
	transaction *loopTxn // nil unless the producer is transactional
	// synchronous means that each caller waits for its record, so none can overtake a failed one of the same caller.
	synchronous bool
	// reportsDoubt means that a batch in doubt is reported as uncertain, where it would be resent under new sequence numbers.
	reportsDoubt bool
	permit       func() error // may be nil; see NewBatchWriter

	ctx  context.Context //nolint:containedctx // for background requests; stop cancels it
	stop context.CancelFunc
	wg   sync.WaitGroup
}

func newLoopEnv(o Options, sink kafkaio.Sink, log *zap.Logger, m *metrics) *loopEnv {
	config := o.Config("produce")
	config.Net.MaxOpenRequests = maxInFlight
	config.Net.ReadTimeout = o.RequestTimeout + min(readMargin, o.RequestTimeout)
	config.Net.WriteTimeout = config.Net.ReadTimeout
	e := &loopEnv{opts: o, config: config, handle: o.Open(connection.Delivery), log: log, metrics: m, inbox: newInbox(sink)}
	e.throttling = connection.NewThrottling(config.ClientID, "producer_byte_rate", m.throttled, log)
	e.ctx, e.stop = context.WithCancel(context.Background())
	return e
}

func (e *loopEnv) refreshMetadata(t *topicState, now time.Time) {
	if now.Sub(t.requestedAt) >= minRefreshInterval {
		t.requestedAt = now
		e.metadata.refresh(t.name)
	}
}

// failFastAfter returns how a topic or partition treats new records after a failure.
func (e *loopEnv) failFastAfter(err *kafkaio.Error, now time.Time) failFast {
	if e.synchronous {
		return failFast{}
	}
	return failFast{err: err, until: now.Add(failFastFor)}
}

func (e *loopEnv) anyThrottled(now time.Time) bool { return len(e.throttling.Troubles(now)) > 0 }

// withQuota adds a note about the broker's quota to a timeout error, if any broker is throttling.
func (e *loopEnv) withQuota(err error, now time.Time) error {
	if e.anyThrottled(now) {
		return fmt.Errorf("%w; %s", err, e.throttling.Explanation())
	}
	return err
}

// awaitGoroutines waits for the background goroutines after the event loop has ended.
// If a broker is throttling, it waits only for shutdownTimeout, because sarama may then sleep for minutes before a write and
// cannot be woken. The sleeping goroutine ends by itself later; its socket is already closed.
func (e *loopEnv) awaitGoroutines() {
	if !e.anyThrottled(time.Now()) {
		e.wg.Wait()
		return
	}
	ended := make(chan struct{})
	go func() {
		e.wg.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(shutdownTimeout):
	}
}
