package inspect

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"delay-scheduler/delay"
	"delay-scheduler/internal/setup"
	"delay-scheduler/preflight"
	"delay-scheduler/scheduler"
)

const parallelScans = 8

// scanPending reads the sources above their commits and counts the records that are due
// after retention.ms lets Kafka delete them.
func (g *gatherer) scanPending(ctx context.Context) error {
	fetcher, err := setup.Fetcher(g.config)
	if err != nil {
		return err
	}
	defer fetcher.Close()
	ctx, cancel := searchContext(ctx)
	defer cancel()
	var scans errgroup.Group
	scans.SetLimit(parallelScans)
	for i := range g.facts.Sources {
		s := &g.facts.Sources[i]
		source := g.sources.Of(s.Name)
		retention, limited, _ := preflight.Retention(s.Configs)
		// A longer delay is refused, unless it counts from the origin-time header.
		if !limited || retention >= s.MaxDelay && !source.Rules.OriginTime {
			continue
		}
		s.Risks = make([]preflight.Risk, len(s.Pending))
		for k, oldest := range s.Pending {
			scans.Go(func() error {
				stream := fetcher.Open(s.Name, oldest.Partition, oldest.Offset)
				defer stream.Close()
				s.Risks[k] = scanPartition(ctx, stream, s.Name, source, retention)
				s.Risks[k].Partition = oldest.Partition
				return nil
			})
		}
	}
	return scans.Wait()
}

// scanPartition reads up to the log end of the first batch. A record that is not due yet
// is pending, so the completed set is not needed.
func scanPartition(ctx context.Context, stream scheduler.Stream, topic string, source scheduler.Source, retention time.Duration) (risk preflight.Risk) {
	parser, now := delay.NewParser(topic, source.Rules), time.Now().UnixMilli()
	for end, read := int64(-1), 0; ; {
		var b scheduler.Batch
		select {
		case b = <-stream.Batches():
		case <-ctx.Done():
			risk.Err = fmt.Sprintf("timed out after %d records", read)
			return risk
		}
		if b.Err != nil {
			risk.Err = ErrText(b.Err)
			return risk
		}
		for i := range b.Records {
			rec := &b.Records[i]
			req, refused := source.Judge(parser, rec)
			if wait := req.Due - rec.Timestamp; refused == nil && rec.Timestamp >= 0 && req.Due > now && wait > retention.Milliseconds() {
				risk.Records++
				risk.DelayMillis = max(risk.DelayMillis, wait)
			}
		}
		read += len(b.Records)
		b.GiveBack()
		if end < 0 {
			end = b.LogEnd
		}
		if b.Next >= end {
			return risk
		}
	}
}
