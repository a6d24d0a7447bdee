package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wait"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/dev/load"
)

// SendOptions describe the records that Send writes to a source.
type SendOptions struct {
	Topic   string
	Record  delay.Outgoing // key, value and headers of every record
	Count   int
	Rate    float64 // records a second; 0 means unlimited
	Wait    bool
	Timeout time.Duration // how long after the last due time Send stops waiting
	// Progress is called periodically with the counts so far. It must not block for long.
	Progress func(SendProgress)
	// Warn, if set, is called before the first write if Kafka may delete the records before they are due.
	Warn func(string)

	partition *int32 // nil: the key's murmur2 partition
}

// SendProgress counts the records that a running Send has written and seen delivered so far.
type SendProgress struct {
	Total, Written, Arrived int
	Due                     time.Time // the latest due time of the records written
}

// Sent describes one record that Send wrote, and what became of it.
type Sent struct {
	ID        string    `json:"delay_id"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Written   time.Time `json:"written"` // the record's timestamp
	Due       time.Time `json:"due,omitzero"`
	Arrival   *Arrival  `json:"arrival,omitempty"`
	// CancelledBy is set if this record was not delivered, because a later record with its name cancelled or replaced it.
	CancelledBy *CancelledBy `json:"cancelled_by,omitempty"`

	acked time.Time // when Kafka acknowledged the write
}

// adopt reports whether a delay-id with the record's position is the record's own, and if so stores it. The broker of a test
// clock replaces the timestamp without telling the producer, so any time during the write counts.
func (s *Sent) adopt(id string) bool {
	if id == s.ID {
		return true
	}
	ms, err := strconv.ParseInt(id[strings.LastIndexByte(id, '/')+1:], 10, 64)
	if err != nil || ms < s.Written.UnixMilli() || ms > s.acked.UnixMilli() {
		return false
	}
	s.ID = id
	s.Written = safejson.Time(ms)
	return true
}

// Arrival is a record's position and time in its target or dead-letter topic.
type Arrival struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Offset    int64         `json:"offset"`
	At        time.Time     `json:"at"` // the broker's append time if the topic has one, else when Send read it
	Late      time.Duration `json:"late_ns"`
	Refused   *Refused      `json:"refused,omitempty"` // set for a dead letter
}

// SendResult sums up the outcomes of all records of a Send.
type SendResult struct {
	Topic        string        `json:"topic"`
	Target       string        `json:"target,omitempty"`
	Written      int           `json:"written"`
	Failed       int           `json:"failed"`
	Arrived      int           `json:"arrived"`
	DeadLettered int           `json:"dead_lettered"`
	Cancelled    int           `json:"cancelled"` // records that were cancelled or replaced while Send waited
	Missing      int           `json:"missing"`
	Early        int           `json:"early"`
	Duplicates   int           `json:"duplicates"`
	P50          time.Duration `json:"p50_late_ns"`
	P99          time.Duration `json:"p99_late_ns"`
	Max          time.Duration `json:"max_late_ns"`
	Took         time.Duration `json:"took_ns"` // how long writing took
	Records      []Sent        `json:"records,omitempty"`
	Trouble      string        `json:"trouble,omitempty"` // the last error from reading the target
}

// Done reports whether no record failed, went missing, or was dead-lettered or cancelled.
func (r SendResult) Done() bool { return r.Failed+r.Missing+r.DeadLettered+r.Cancelled == 0 }

const (
	// maxListed limits the length of SendResult.Records when Send does not wait for delivery.
	maxListed        = 1000
	progressInterval = 100 * time.Millisecond
	// sendConfigTimeout bounds the lookup of the topic's retention.
	sendConfigTimeout = 5 * time.Second
)

// Send writes records to a source. With o.Wait, it waits until they reach their target or dead-letter topic.
//
// Send adds no header to track its records. It recognises them by the source position in a delivered record's delay-id header,
// or in a dead letter's original-* headers. That position stays the same even if the scheduler copies the record.
func Send(ctx context.Context, c *config.Config, o SendOptions) (SendResult, error) {
	s, err := newSender(c, o)
	if err != nil {
		return SendResult{}, err
	}
	w, err := produce.NewWriter(ctx, setup.Cluster(c, zap.NewNop()), o.Topic, int(load.Payload([]delay.Outgoing{o.Record})))
	if err != nil {
		return SendResult{}, err
	}
	defer w.Close()
	s.warnOfRetention(ctx, c)
	if o.Wait {
		// Start watching before the first write, because a record may be due at once.
		stop, err := s.watch(ctx, c)
		if err != nil {
			return SendResult{}, err
		}
		defer stop()
	}
	ctx, cancel := context.WithCancel(ctx)
	wrote := make(chan error, 1)
	go func() { wrote <- s.write(ctx, w) }()
	err = s.collect(ctx, w)
	cancel()
	if writeErr := <-wrote; !errors.Is(writeErr, context.Canceled) {
		err = errors.Join(err, writeErr)
	}
	return s.result(), err
}

// sender is the state of one Send. The caller's goroutine owns the mutable fields.
type sender struct {
	o           SendOptions
	explain     *explainer
	target      string
	outputs     []string // the target and the dead-letter topic
	arrivals    chan delivery
	readErrors  chan error
	began       time.Time
	took        time.Duration
	failed      int
	writeErr    error
	readErr     error
	written     int
	allWritten  bool // every write has returned
	lastDue     time.Time
	ahead       time.Duration // the test clock's offset
	steppedAt   time.Time     // when ahead last changed, on the machine's clock
	sent        map[position]*Sent
	order       []*Sent
	unclaimed   map[int32]*unclaimed // deliveries seen before their write was acknowledged, by source partition
	counts      SendResult
	lateCancels int // cancelled records that may still be delivered, because the cancel was late
	lateness    []time.Duration
}

func newSender(c *config.Config, o SendOptions) (*sender, error) {
	s := &sender{
		o: o, sent: map[position]*Sent{}, unclaimed: map[int32]*unclaimed{},
		arrivals: make(chan delivery), readErrors: make(chan error), began: time.Now(), ahead: wall.Offset(),
	}
	var err error
	if s.explain, err = newExplainer(c); err != nil {
		return nil, err
	}
	dead := (&delay.Rules{}).DeadLetter(o.Topic)
	switch e, err := s.explain.explain(s.record(0, -1, wall.Now().UnixMilli())); {
	case err == nil:
		s.target = e.Target
		dead = e.DeadLetter
	case !errors.Is(err, ErrNoSource):
		return nil, err
	}
	s.target = cmp.Or(s.target, string(delay.Find(o.Record.Headers, delay.HeaderTargetTopic)))
	for _, t := range []string{s.target, dead} {
		if delay.ValidTopic(t) {
			s.outputs = append(s.outputs, t)
		}
	}
	return s, nil
}

// warnOfRetention warns if Kafka may delete the records before they are due. It is silent if the retention cannot be
// read, because a producer is not required to have the DescribeConfigs ACL.
func (s *sender) warnOfRetention(ctx context.Context, c *config.Config) {
	now := wall.Now().UnixMilli()
	e, err := s.explain.explain(s.record(0, -1, now))
	if s.o.Warn == nil || err != nil || e.Due == nil {
		return
	}
	// A principal that can send the record and read the retention has all that carry needs.
	if source := s.explain.sources.Of(s.o.Topic); source.Carry || source.CarryAuto {
		return
	}
	admin, err := setup.Admin(c)
	if err != nil {
		return
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(ctx, sendConfigTimeout)
	defer cancel()
	settings, _ := inspect.TopicConfigs(ctx, admin, []string{s.o.Topic})
	kept, limited, _ := preflight.Retention(settings[s.o.Topic])
	if wait := e.Due.Sub(safejson.Time(now)); limited && wait > kept {
		s.o.Warn(fmt.Sprintf("the record is due in %s, but retention.ms of %s is %s: Kafka may delete it before delivery; raise retention.ms or set sources[].carry: true",
			preflight.Long(wait), s.o.Topic, preflight.Long(kept)))
	}
}

func (s *sender) record(partition int32, offset, timestamp int64) *delay.Record {
	return &delay.Record{
		Topic: s.o.Topic, Partition: partition, Offset: offset, Timestamp: timestamp,
		Key: s.o.Record.Key, Value: s.o.Record.Value, Headers: s.o.Record.Headers,
	}
}

func (s *sender) write(ctx context.Context, w *produce.Writer) error {
	defer w.Finish()
	began := time.Now()
	partition := int32(-1)
	if s.o.partition != nil {
		partition = *s.o.partition
	}
	for n := range s.o.Count {
		if s.o.Rate > 0 {
			at := began.Add(time.Duration(float64(n) / s.o.Rate * float64(time.Second)))
			if !wait.Sleep(ctx, time.Until(at)) {
				return context.Cause(ctx)
			}
		}
		r := s.o.Record
		r.Timestamp = wall.Now().UnixMilli()
		if err := w.WriteTo(ctx, partition, r); err != nil {
			return err
		}
	}
	return nil
}

// collect handles write results and deliveries until every outcome is known or the timeout passes.
func (s *sender) collect(ctx context.Context, w *produce.Writer) error {
	results := w.Results()
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for !s.finished(time.Now()) {
		select {
		case r, ok := <-results:
			if !ok {
				results = nil
				s.allWritten = true
				s.took = time.Since(s.began)
				continue
			}
			s.wrote(r)
		case d := <-s.arrivals:
			s.arrived(d)
		case s.readErr = <-s.readErrors:
		case <-tick.C:
			if s.o.Progress != nil {
				s.o.Progress(SendProgress{Total: s.o.Count, Written: s.written, Arrived: s.counts.Arrived + s.counts.DeadLettered, Due: s.lastDue})
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return s.writeErr
}

func (s *sender) finished(now time.Time) bool {
	if !s.allWritten || !s.o.Wait {
		return s.allWritten
	}
	return s.pending()+s.lateCancels == 0 || s.timedOut(now)
}

// timedOut reports whether the timeout has passed since the last due time. now is the machine's time. A step of the test clock
// restarts the timeout, because the records that it makes due have yet to arrive.
func (s *sender) timedOut(now time.Time) bool {
	sinceStep := s.sinceStep(now)
	return sinceStep > s.o.Timeout && now.Add(s.ahead).After(s.lastDue.Add(s.o.Timeout))
}

// sinceStep returns how long ago the sender noticed the last step of the test clock, or the longest duration if there was none.
func (s *sender) sinceStep(now time.Time) time.Duration {
	if ahead := wall.Offset(); ahead != s.ahead {
		s.ahead = ahead
		s.steppedAt = now
	}
	return now.Sub(s.steppedAt)
}

func (s *sender) pending() int {
	return s.written - s.counts.Arrived - s.counts.DeadLettered - s.counts.Cancelled
}

func (s *sender) wrote(r produce.Written) {
	if r.Err != nil {
		s.failed++
		if s.failed == 1 {
			s.writeErr = r.Err
		}
		return
	}
	s.written++
	rec := s.record(r.Partition, r.Offset, r.Timestamp)
	sent := &Sent{
		ID:        delay.Identity(s.o.Topic, r.Partition, r.Offset, r.Timestamp),
		Partition: r.Partition, Offset: r.Offset, Written: safejson.Time(r.Timestamp), acked: wall.Now(),
	}
	if e, err := s.explain.explain(rec); err == nil && e.Due != nil {
		sent.Due = *e.Due
	}
	s.lastDue = slices.MaxFunc([]time.Time{s.lastDue, sent.Written, sent.Due}, time.Time.Compare)
	if s.o.Wait || len(s.order) < maxListed {
		s.order = append(s.order, sent)
	}
	if !s.o.Wait {
		return
	}
	at := position{s.o.Topic, r.Partition, r.Offset}
	s.sent[at] = sent
	for _, d := range s.unclaimedOf(r.Partition).written(r.Offset) {
		s.claim(sent, d)
	}
}

// arrived handles a record seen at its destination, by matching it to a record that Send wrote. The match needs the source offset,
// which is unknown until Kafka acknowledges the write. So while writes are in flight, unmatched records are buffered.
func (s *sender) arrived(d delivery) {
	if sent := s.sent[d.from]; sent != nil {
		s.claim(sent, d)
	} else if !s.allWritten && d.from.topic == s.o.Topic {
		s.unclaimedOf(d.from.partition).add(d)
	}
}

func (s *sender) unclaimedOf(partition int32) *unclaimed {
	if s.unclaimed[partition] == nil {
		s.unclaimed[partition] = &unclaimed{high: -1, by: map[int64][]delivery{}}
	}
	return s.unclaimed[partition]
}

// claim stores the outcome of a record that Send wrote: delivered, dead-lettered or cancelled.
func (s *sender) claim(sent *Sent, d delivery) {
	if d.id != "" && !sent.adopt(d.id) {
		return // The delay ids differ, so the delivered record came from an earlier, deleted source topic of the same name.
	}
	if d.cancelledBy != nil {
		s.cancel(sent, d.cancelledBy)
		return
	}
	if sent.Arrival != nil {
		s.counts.Duplicates++
		return
	}
	s.uncancel(sent)
	if !d.due.IsZero() {
		sent.Due = d.due // prefer the due time that the scheduler computed
	}
	a := d.arrival
	sent.Arrival = &a
	if a.Refused != nil {
		s.counts.DeadLettered++
		return
	}
	s.counts.Arrived++
	a.Late = min(a.At.Sub(sent.Due), s.sinceStep(time.Now())) // The time that a step has skipped is no lateness.
	if a.Late < 0 {
		s.counts.Early++
	}
	s.lateness = append(s.lateness, a.Late)
}

func (s *sender) result() SendResult {
	r := s.counts
	r.Topic = s.o.Topic
	r.Target = s.target
	r.Written = s.written
	r.Failed = s.failed
	r.Took = s.took
	if s.o.Wait {
		r.Missing = s.pending()
	}
	r.P50, r.P99, r.Max = percentiles(s.lateness)
	for _, sent := range s.order {
		r.Records = append(r.Records, *sent)
	}
	if s.readErr != nil && r.Missing > 0 {
		r.Trouble = s.readErr.Error()
	}
	return r
}
