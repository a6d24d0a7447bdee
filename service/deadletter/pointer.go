package deadletter

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/service/deadletter/internal/refetch"
)

// A pointer is the substitute for a dead letter that was too large for its topic (see delay.Message.Pointer). Whoever can write
// to that topic can forge one. So it is followed only to a topic whose dead letters go there, and the record that is found
// supplies the headers that decide its destination.

// A pointer keeps a key of this size, and small headers until their room is used up.
const (
	pointerKey     = 1 << 10
	pointerHeader  = 256
	pointerHeaders = 4 << 10
)

// pointerDetail is how the scheduler and all libraries end a pointer's dlq-detail.
var pointerDetail = regexp.MustCompile(`; too large for the dead-letter topic \((\d{1,9}) bytes of value\), it is at \S+$`)

// pointer is a dead letter without its payload.
type pointer struct {
	delay.Letter
	rec    *delay.Record
	size   int    // of the original's value
	detail string // the dlq-detail of the whole dead letter
}

// pointerIn returns nil unless rec is a pointer that gives its record's position and size.
func pointerIn(rec *delay.Record) *pointer {
	if rec.Value != nil || delay.Find(rec.Headers, delay.HeaderDLQPointer) == nil {
		return nil
	}
	p := &pointer{Letter: delay.ReadLetter(rec), rec: rec}
	detail := delay.Find(rec.Headers, delay.HeaderDLQDetail)
	found := pointerDetail.FindSubmatch(detail)
	if found == nil || !isWhole(p.Pointer) {
		return nil
	}
	p.size, _ = strconv.Atoi(string(found[1])) // Nine digits cannot fail.
	p.detail = string(bytes.TrimSuffix(detail, found[0]))
	return p
}

// describes reports whether a record is the pointer's, and not another at its position in a recreated or mirrored topic.
func (p *pointer) describes(original *delay.Record) bool {
	keyLeftOut := p.rec.Key == nil && len(original.Key) > pointerKey
	sameKey := keyLeftOut || bytes.Equal(p.rec.Key, original.Key)
	newer := original.AppendTime && original.Timestamp > p.Died+scanMargin.Milliseconds()
	return sameKey && len(original.Value) == p.size && !newer
}

// crowded reports whether the record's own headers may have left no room for those of its failure.
func (p *pointer) crowded() bool {
	size := 0
	for _, h := range p.rec.Headers {
		if !bytes.HasPrefix(h.Key, []byte("dlq-")) {
			size += len(h.Key) + len(h.Value)
		}
	}
	return size > pointerHeaders-pointerHeader
}

// letterMaker builds the dead letter that a pointer's author tried to write. It returns false if the record cannot be the pointer's.
type letterMaker func(original *delay.Record) (delay.Outgoing, bool)

// maker returns nil unless the pointer's topic has its dead letters in dlq.
func (o *ReplayerOptions) maker(p *pointer, dlq string) letterMaker {
	at := p.Pointer
	if rules := o.rulesOf(at.Topic); rules != nil && rules.DeadLetter(at.Topic) == dlq {
		return func(original *delay.Record) (delay.Outgoing, bool) {
			from := delay.Origin{Topic: at.Topic, Partition: at.Partition, Offset: at.Offset}
			return delay.Pack(original, nil, nil).DeadLetter(rules, from, dlq, delay.Refusal{Reason: p.Reason, Detail: p.detail}, p.Died, nil), true
		}
	}
	failure, ok := o.consumerOf(p, dlq)
	if !ok {
		return nil
	}
	return func(original *delay.Record) (delay.Outgoing, bool) {
		out := failure.DeadLetter(original, dlq, p.Reason)
		timestamp := delay.Find(p.rec.Headers, delay.HeaderOriginalTimestamp)
		sameTime := timestamp == nil || bytes.Equal(timestamp, delay.Find(out.Headers, delay.HeaderOriginalTimestamp))
		return out, sameTime && (at.Topic == failure.Topic || o.isRedelivered(original, &failure))
	}
}

// rulesOf returns the rules of a source topic, or nil for another topic.
func (o *ReplayerOptions) rulesOf(topic string) *delay.Rules {
	if o.SourceRules != nil {
		if rules := o.SourceRules(topic); rules != nil {
			return rules
		}
	}
	if _, role := locate(o.Layouts, topic); role != delay.RoleBusiness {
		return &delay.Rules{}
	}
	return nil
}

// consumerOf returns the failure of a consumer that reads the pointer's topic and writes to dlq, if there can be one.
func (o *ReplayerOptions) consumerOf(p *pointer, dlq string) (delay.Failure, bool) {
	f := delay.Failure{Class: p.Class, Message: p.Message, At: p.Died, Group: p.TargetGroup, Topic: p.Pointer.Topic}
	if o.deadLettersTo(f.Topic, dlq) {
		return f, true
	}
	name, redelivery := strings.CutSuffix(f.Topic, "-redelivery")
	for i := range name {
		f.Topic = name[:i]
		f.Group = name[i+1:]
		named := p.TargetGroup == "" || p.TargetGroup == f.Group
		if redelivery && name[i] == '-' && named && o.deadLettersTo(f.Topic, dlq) {
			return f, true
		}
	}
	return f, false
}

func (o *ReplayerOptions) deadLettersTo(business, dlq string) bool {
	return delay.DeadLetterTopic(business) == dlq || o.Layouts != nil && o.Layouts.Layout(business).DeadLetter == dlq
}

// isRedelivered reports whether a record of a redelivery topic is the consumer's. The name alone does not tell:
// orders-eu-billing-redelivery may belong to orders or to orders-eu.
func (o *ReplayerOptions) isRedelivered(rec *delay.Record, consumer *delay.Failure) bool {
	if group := delay.Find(rec.Headers, delay.HeaderTargetGroup); group != nil {
		return string(group) == consumer.Group
	}
	// A replayed or delayed record names no group. It may come from any topic, but not from another reading of the name.
	source, _, _ := strings.Cut(string(delay.Find(rec.Headers, delay.HeaderDelayID)), "/")
	origin, _ := locate(o.Layouts, cmp.Or(string(delay.Find(rec.Headers, delay.HeaderOriginalTopic)), source))
	return origin == consumer.Topic || !strings.HasPrefix(rec.Topic, origin+"-")
}

// originals reads the records that the pointers of one dead-letter topic stand for, one at a time. It is not safe for concurrent use.
type originals struct {
	*Replayer
	dlq     string
	timeout time.Duration
	extents map[string][]Extent // by topic; read after the pointers were selected, so they include their records
}

func (r *Replayer) originals(dlq string, timeout time.Duration) *originals {
	return &originals{Replayer: r, dlq: dlq, timeout: timeout, extents: map[string][]Extent{}}
}

// restore returns the whole dead letter for a pointer. It returns rec if that is no pointer, or with the reason why it cannot be followed.
func (o *originals) restore(ctx context.Context, rec *delay.Record) (_ *delay.Record, why string, _ error) {
	p := pointerIn(rec)
	if p == nil {
		return rec, "", nil
	}
	out, why, err := o.follow(ctx, p)
	switch {
	case errors.Is(err, acl.ErrDenied):
		why = err.Error()
	case errors.Is(err, ErrUnknown):
		why = refetch.WhyRecreated
	case err != nil:
		return rec, "", fmt.Errorf("read the payload of a dead letter from %s: %w", p.Pointer, brokerError{err})
	}
	if why != "" {
		return rec, fmt.Sprintf("the dead letter has no payload, and the record at %s cannot supply it: %s", p.Pointer, why), nil
	}
	whole := *rec
	whole.Key = out.Key
	whole.Value = out.Value
	whole.Headers = out.Headers
	return &whole, "", nil
}

func (o *originals) follow(ctx context.Context, p *pointer) (out delay.Outgoing, why string, _ error) {
	if o.opts.IsSchedules != nil && o.opts.IsSchedules(p.Pointer.Topic) {
		return out, "it is a schedule: correct it, and send a missed run with scheduler schedules trigger NAME --for TIME", nil
	}
	build := o.opts.maker(p, o.dlq)
	if build == nil {
		return out, "that topic does not have its dead letters in " + o.dlq + " (see sources[].dead_letter_topic)", nil
	}
	original, why, err := o.read(ctx, p.Pointer)
	if original == nil {
		return out, why, err
	}
	out, ok := build(original)
	if !ok || !p.describes(original) {
		return out, "it is another record, as after the topic was recreated", nil
	}
	return out, "", nil
}

func (o *originals) read(ctx context.Context, at delay.Position) (*delay.Record, string, error) {
	extents, known := o.extents[at.Topic]
	if !known && o.cluster.Chart != nil {
		retriable := func(err error) bool { return !errors.Is(err, ErrUnknown) && !errors.Is(err, acl.ErrDenied) }
		ctx, cancel := context.WithTimeout(ctx, o.timeout)
		defer cancel()
		err := o.retry(ctx, retriable, func(ctx context.Context) (err error) {
			extents, err = o.cluster.Chart.Extents(ctx, []string{at.Topic}, time.Time{})
			return err
		})
		if err != nil {
			return nil, "", err
		}
		o.extents[at.Topic] = extents
	}
	// A fetch beyond the end would wait for the record.
	i := slices.IndexFunc(extents, func(e Extent) bool { return e.Log.Partition == at.Partition && at.Offset < e.Below })
	if i < 0 {
		return nil, "the topic has no such position, as after it was recreated", nil
	}
	return o.cluster.readOne(ctx, extents[i].Log, at.Offset, o.timeout)
}

// readOne returns the record at an offset, or why it is gone.
func (c Cluster) readOne(ctx context.Context, log Log, offset int64, timeout time.Duration) (found *delay.Record, gone string, err error) {
	r := c.refetcher(log, timeout)
	r.Missing = func(_ int64, why string) { gone = why }
	r.Found = func(_ context.Context, rec *delay.Record) error {
		found = rec
		found.Topic = log.Topic
		found.Partition = log.Partition
		return nil
	}
	err = r.Read(ctx, []int64{offset}, true)
	if errors.Is(err, refetch.ErrRecreated) {
		return nil, refetch.WhyRecreated, nil
	}
	return found, gone, err
}

// restoring returns a function that calls add for a dead letter, with the original record if it is a pointer.
func (l *loader) restoring(add func(context.Context, *delay.Record) error) func(context.Context, *delay.Record) error {
	originals := l.originals(l.log.Topic, l.opts.Patience)
	return func(ctx context.Context, rec *delay.Record) error {
		whole, why, err := originals.restore(ctx, rec)
		if err != nil {
			return err
		}
		if whole != rec {
			why = l.unplanned(pointerIn(rec), delay.ReadLetter(whole))
		}
		if why != "" {
			l.skip(rec.Offset, why)
			return nil
		}
		return add(ctx, whole)
	}
}

// unplanned returns why a restored dead letter cannot go where the plan said, which knew only its pointer, or "".
func (l *loader) unplanned(p *pointer, whole delay.Letter) string {
	to := l.req.To
	planned, _ := to.destination(l.opts.Layouts, p.Born.Topic, p.TargetGroup, p.Route)
	actual, why := to.destination(l.opts.Layouts, whole.Born.Topic, whole.TargetGroup, whole.Route)
	switch {
	case why != "" || to.Topic != "":
		return why
	case whole.TargetGroup == "" && whole.Previous.Topic == p.Pointer.Topic && whole.Attempts > 0 && p.crowded():
		return "the dead letter had no room for the consumer group that failed: name a topic for the replay (scheduler dlq replay --to TOPIC)"
	case actual != planned:
		return fmt.Sprintf("the record at %s belongs in %s, which its dead letter does not say: send it with scheduler dlq replay --to TOPIC", p.Pointer, actual)
	}
	return ""
}
