// Package pendingtest stands in for the scheduler that confirms a cancel, release or reschedule. It never sends a record.
package pendingtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
)

// Encode returns a tracker's commit, which must fit without the progress topic.
func Encode(t testing.TB, tracker *offset.Tracker) offset.Encoded {
	t.Helper()
	const limit = 4096
	j := tracker.Journal()
	if !j.Whole() {
		require.Nil(t, j.NextWrite(limit, 0, time.Hour))
	}
	e, fits := j.Encode(limit, nil, time.Now().UnixMilli())
	require.True(t, fits)
	return e
}

// Partition applies the copies, names and control records of one partition.
type Partition struct {
	Source  scheduler.Source
	TopicID offset.TopicID
	Tracker *offset.Tracker
	// InFlight makes it reject every copy.
	InFlight bool

	dues  map[int64]int64 // by offset
	names sourcelog.Names
}

// Read applies the next record.
func (p *Partition) Read(rec *delay.Record) {
	t := p.Tracker
	t.ObserveLog(0, rec.Offset+1)
	effect := sourcelog.Reader{TopicID: p.TopicID, Readings: t.Readings()}.EffectOf(rec)
	if effect.Name != nil {
		t.PinReadings(rec.Offset)
	}
	if !effect.Copy {
		p.names.End(effect.Scoped, func(at int64) { t.Cancel(at) })
	}
	switch {
	case delay.IsVerdictRequest(rec):
		t.AnswerRequest(rec.Offset)
	case effect.Copy && (!t.IsPending(effect.Of) || p.InFlight):
		t.RejectCopyAhead(rec.Offset)
	case effect.IsCommand():
		p.cancel(rec.Offset, effect.Cancelled)
	default:
		p.add(rec)
		p.names.Set(effect.Scoped, rec.Offset)
		if effect.Copy {
			t.AcceptCopy(rec.Offset, effect.Of)
			t.Cancel(effect.Of)
		}
	}
	t.Advance(rec.Offset + 1)
}

func (p *Partition) add(rec *delay.Record) {
	req := sourcelog.Judge(p.Source, delay.NewParser(rec.Topic, p.Source.Rules), rec, sourcelog.Unlisted{})
	p.Tracker.Read(rec.Offset, req.Due, offset.LaneOf(req.Target), false)
	if p.dues == nil {
		p.dues = map[int64]int64{}
	}
	p.dues[rec.Offset] = req.Due
}

func (p *Partition) cancel(control int64, offsets []int64) {
	var outcomes []offset.Outcome
	for _, at := range offsets {
		outcome := offset.NotPending
		if p.Tracker.IsPending(at) {
			outcome = offset.Cancelled
		}
		outcomes = append(outcomes, outcome)
		p.Tracker.Cancel(at)
	}
	if len(outcomes) > 0 {
		p.Tracker.AddReceipt(offset.NewReceipt(control, outcomes))
	}
}

// Send completes a pending record.
func (p *Partition) Send(at int64) {
	p.Tracker.Due(at, p.dues[at])
	p.Tracker.Complete(at, p.dues[at])
}

// Own joins the configured group until the test ends, and answers the changes of partition 0 of a topic. It returns once it has
// committed the records that exist, of which there must be one.
func Own(t *testing.T, b testkafka.Endpoint, c *config.Config, topic string) {
	t.Helper()
	sources, err := setup.NewSources(c)
	require.NoError(t, err)
	topics, err := testkafka.Admin(t, b).ListTopics(t.Context(), topic)
	require.NoError(t, err)
	p := &Partition{Source: sources.Of(topic), TopicID: offset.TopicID(topics[topic].ID)}
	p.Tracker = offset.New(offset.Options{TopicID: p.TopicID, Nonce: 1, Fingerprint: p.Source.Fingerprint})
	client := testkafka.Client(t, b, kgo.ConsumerGroup(c.Group.ID), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	p.answer(t, client)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for t.Context().Err() == nil {
			p.answer(t, client)
		}
	}()
	t.Cleanup(func() { <-done })
}

// answer waits for records, and commits.
func (p *Partition) answer(t *testing.T, client *kgo.Client) {
	var topic string
	for _, r := range client.PollFetches(t.Context()).Records() {
		p.Read(RecordOf(r))
		topic = r.Topic
	}
	if topic == "" {
		return
	}
	e := Encode(t, p.Tracker)
	ctx := kgo.PreCommitFnContext(t.Context(), func(r *kmsg.OffsetCommitRequest) error {
		r.Topics[0].Partitions[0].Metadata = &e.Metadata
		return nil
	})
	// A commit that fails shows as a change without an answer.
	client.CommitOffsetsSync(ctx, map[string]map[int32]kgo.EpochOffset{topic: {0: {Epoch: -1, Offset: e.Offset}}}, nil)
}

// RecordOf converts a client's record.
func RecordOf(r *kgo.Record) *delay.Record {
	rec := &delay.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte(h.Key), Value: h.Value})
	}
	return rec
}

// CopyOf returns the copy that a scheduler would append a minute after a produced record.
func CopyOf(r *kgo.Record, id offset.TopicID) *kgo.Record {
	out := &kgo.Record{Topic: r.Topic, Partition: r.Partition, Key: r.Key, Value: r.Value, Timestamp: r.Timestamp.Add(time.Minute)}
	for _, h := range delay.CopyOf(RecordOf(r), id).Headers {
		out.Headers = append(out.Headers, kgo.RecordHeader{Key: string(h.Key), Value: h.Value})
	}
	return out
}
