package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/logread"
	"delay-scheduler/service/cluster/setup"
)

type position struct {
	topic     string
	partition int32
	offset    int64
}

// delivery is a record seen in the target or the dead-letter topic, or a cancellation seen in the source.
type delivery struct {
	from    position // the record's position in the source
	id      string   // the record's delay-id header; a dead letter has none
	due     time.Time
	arrival Arrival
	// cancelledBy is the record that cancelled or replaced this one, or nil.
	cancelledBy *CancelledBy
}

// unclaimed buffers the delivered records that Send sees before Kafka has acknowledged their write to the source partition.
// Acknowledgements come in offset order, so an entry below the last acknowledged offset is another producer's record.
type unclaimed struct {
	high int64 // the last acknowledged offset
	by   map[int64][]delivery
}

// maxUnclaimed is the number of offsets in an unclaimed buffer at which the entries for other producers' records are dropped.
const maxUnclaimed = 4096

func (u *unclaimed) add(d delivery) {
	if d.from.offset > u.high {
		u.by[d.from.offset] = append(u.by[d.from.offset], d)
	}
}

// written notes that Kafka has acknowledged Send's write at a source offset. It removes and returns any deliveries of
// that record that were seen before the acknowledgement.
func (u *unclaimed) written(offset int64) []delivery {
	u.high = offset
	found := u.by[offset]
	delete(u.by, offset)
	if len(u.by) > maxUnclaimed {
		maps.DeleteFunc(u.by, func(o int64, _ []delivery) bool { return o < offset })
	}
	return found
}

// topicPollInterval is how often Send looks for a target that does not exist yet.
const topicPollInterval = 500 * time.Millisecond

// watch starts reading the target and the dead-letter topic from their ends. If the records have a name, it also
// reads the source, to see cancels. The returned function ends the readers and waits for them.
func (s *sender) watch(ctx context.Context, c *config.Config) (stop func(), err error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, err
	}
	fetcher, err := setup.Fetcher(c)
	if err != nil {
		admin.Close()
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	stop = func() {
		cancel()
		fetcher.Close()
		readers.Wait()
		admin.Close()
	}
	for _, topic := range s.outputs {
		bounds, err := admin.Bounds(ctx, topic)
		if err != nil && !errors.Is(err, connection.ErrUnknownTopic) {
			stop()
			return nil, err
		}
		if err != nil {
			readers.Go(func() { s.awaitTopic(ctx, admin, fetcher, topic) })
			continue
		}
		for p, b := range bounds {
			readers.Go(func() { s.read(ctx, fetcher.Open(topic, p, b.End), recognise) })
		}
	}
	if effect := delay.EffectOf(s.record(0, -1, 0)); effect.Kind == delay.Replaces {
		bounds, err := admin.Bounds(ctx, s.o.Topic)
		if err != nil {
			stop()
			return nil, err
		}
		for p, b := range bounds {
			watch := &nameWatch{name: effect.Name, pending: -1}
			if s.explain.sources.Of(s.o.Topic).NamesPerKey {
				watch.key = s.o.Record.Key
			}
			readers.Go(func() { s.read(ctx, fetcher.Open(s.o.Topic, p, b.End), watch.recognise) })
		}
	}
	return stop, nil
}

// awaitTopic waits until a topic exists and then reads it from the start.
func (s *sender) awaitTopic(ctx context.Context, admin *kafkaadmin.Admin, fetcher *fetch.Fetcher, topic string) {
	var readers sync.WaitGroup
	defer readers.Wait()
	for wait.Sleep(ctx, topicPollInterval) {
		bounds, err := admin.Bounds(ctx, topic)
		if err != nil {
			s.reportError(ctx, err)
			continue
		}
		for p := range bounds {
			readers.Go(func() { s.read(ctx, fetcher.Open(topic, p, 0), recognise) })
		}
		return
	}
}

// read consumes stream until ctx ends. It calls match for each record, and sends the accepted results to s.arrivals.
func (s *sender) read(ctx context.Context, stream kafkaio.Stream, match func(*delay.Record, time.Time) (delivery, bool)) {
	for b, err := range logread.Batches(ctx, stream) {
		if err != nil {
			return
		}
		now := wall.Now()
		if b.Err != nil {
			s.reportError(ctx, b.Err)
		}
		for i := range b.Records {
			d, ok := match(&b.Records[i], now)
			if !ok {
				continue
			}
			select {
			case s.arrivals <- d:
			case <-ctx.Done():
				return
			}
		}
	}
}

func (s *sender) reportError(ctx context.Context, err error) {
	select {
	case s.readErrors <- err:
	case <-ctx.Done():
	}
}

// recognise reads the headers of a delivered or dead-lettered record to find the source partition and offset it came from.
func recognise(rec *delay.Record, now time.Time) (delivery, bool) {
	at := now
	if rec.AppendTime {
		at = safejson.Time(rec.Timestamp)
	}
	d := delivery{arrival: Arrival{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, At: at}}
	h := map[string]string{}
	for i := range rec.Headers {
		if rec.Headers[i].Value != nil {
			h[string(rec.Headers[i].Key)] = string(rec.Headers[i].Value)
		}
	}
	if reason, dead := h[delay.HeaderDLQReason]; dead {
		d.arrival.Refused = &Refused{Reason: reason, Detail: h[delay.HeaderDLQDetail]}
		from, err := parsePosition([]string{h[delay.HeaderOriginalTopic], h[delay.HeaderOriginalPartition], h[delay.HeaderOriginalOffset]})
		d.from = from
		return d, err == nil
	}
	d.id = h[delay.HeaderDelayID]
	parts := strings.Split(d.id, "/")
	if len(parts) != 4 {
		return d, false
	}
	var err error
	if due, err := strconv.ParseInt(h[delay.HeaderDelayDue], 10, 64); err == nil {
		d.due = safejson.Time(due)
	}
	d.from, err = parsePosition(parts[:3])
	return d, err == nil
}

func parsePosition(parts []string) (position, error) {
	if len(parts) != 3 || !delay.ValidTopic(parts[0]) {
		return position{}, ErrPosition
	}
	partition, err := strconv.ParseInt(parts[1], 10, 32)
	if err != nil || partition < 0 {
		return position{}, ErrPosition
	}
	offset, err := strconv.ParseInt(parts[2], 10, 64)
	if err != nil || offset < 0 {
		return position{}, ErrPosition
	}
	return position{parts[0], int32(partition), offset}, nil
}

// percentiles sorts d and returns its median, 99th percentile and maximum.
func percentiles(d []time.Duration) (p50, p99, most time.Duration) {
	n := len(d)
	if n == 0 {
		return 0, 0, 0
	}
	slices.Sort(d)
	return d[n/2], d[n*99/100], d[n-1]
}
