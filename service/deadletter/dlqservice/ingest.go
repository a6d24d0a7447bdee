package dlqservice

import (
	"context"
	"sync"
	"time"

	"delay-scheduler/internal/base/cached"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/service/deadletter"
)

// ingestInterval is how long the comparison of the store with the topics' end offsets is cached.
const ingestInterval = 2 * time.Second

// ingestCheck tells the API and the console whether the store has all dead letters. It queries the brokers only on demand.
type ingestCheck struct {
	lag      *cached.Value[deadletter.IngestStatus]
	troubles func() []kafkaio.Trouble
	cancel   context.CancelFunc
	work     sync.WaitGroup
}

func startIngestCheck(store deadletter.IngestChecker, troubles func() []kafkaio.Trouble) *ingestCheck {
	ctx, cancel := context.WithCancel(context.Background())
	c := &ingestCheck{troubles: troubles, cancel: cancel}
	c.lag = cached.New(ingestInterval, deadletter.IngestCheckTimeout, func(ctx context.Context) (deadletter.IngestStatus, error) {
		return store.CheckIngest(ctx), nil
	})
	c.work.Go(func() { c.lag.Run(ctx) })
	return c
}

// status returns whether the store has all dead letters. If the cached answer is old, it waits for a new one,
// unless an outage is already known.
func (c *ingestCheck) status(ctx context.Context) deadletter.IngestStatus {
	last := c.lag.Get()
	if last.Value.State != deadletter.IngestUnknown && len(c.troubles()) == 0 {
		last = c.lag.Await(ctx, deadletter.IngestCheckTimeout+time.Second)
	}
	if all := c.troubles(); len(all) > 0 {
		detail := all[0].Detail
		if all[0].Subject != "" {
			detail = all[0].Subject + ": " + detail
		}
		return deadletter.IngestStatus{State: deadletter.IngestFailing, Unread: last.Value.Unread, Detail: detail}
	}
	if last.Loading() {
		return deadletter.IngestStatus{State: deadletter.IngestUnknown, Detail: "the incident store has not been compared with the topics yet"}
	}
	return last.Value
}

func (c *ingestCheck) stop() {
	c.cancel()
	c.work.Wait()
}
