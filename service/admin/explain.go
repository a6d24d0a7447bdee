package admin

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/fetch"
	"delay-scheduler/internal/offset"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

// ErrNoSource means that no source of the configuration matches a topic.
var ErrNoSource = errors.New("no source of the configuration matches the topic, so it is not read")

// Explanation describes what the scheduler would do with a record, and why.
type Explanation struct {
	Topic      string     `json:"topic"`
	Partition  *int32     `json:"partition,omitempty"`
	Offset     *int64     `json:"offset,omitempty"`
	Source     string     `json:"source"` // the configured source that matches the topic
	Base       *time.Time `json:"base,omitempty"`
	BaseFrom   string     `json:"base_from,omitempty"`
	Due        *time.Time `json:"due,omitempty"`
	DueMS      int64      `json:"due_ms,omitempty"`
	Target     string     `json:"target,omitempty"`
	Attempt    int32      `json:"attempt,omitempty"`
	Hops       int32      `json:"hops,omitempty"`
	DeadLetter string     `json:"dead_letter_topic"`
	DelayID    string     `json:"delay_id"`
	Refused    *Refused   `json:"refused,omitempty"`
	Notes      []string   `json:"notes,omitempty"`
	// Effect says whether the record replaces or cancels earlier pending records of its partition. A record that only
	// cancels others has no due time and is never dead-lettered.
	Effect  string  `json:"effect,omitempty"`
	Name    string  `json:"name,omitempty"`            // the delay-name of the record that is replaced or cancelled
	Cancels []int64 `json:"cancels_offsets,omitempty"` // the offsets that a control record cancels
	// Expires is the last time at which the record may be sent.
	Expires     *time.Time `json:"expires,omitempty"`
	ExpiresMS   int64      `json:"expires_ms,omitempty"`
	ExpiresFrom string     `json:"expires_from,omitempty"`
	// CopyOf is the position of the record from which this one was copied, by the scheduler (carry) or by a reschedule. It is ""
	// if this record is not a copy. For a copy, the field DelayID identifies the original record.
	CopyOf string `json:"copy_of,omitempty"`
}

// The values of Explanation.Effect.
const (
	EffectReplace = "replace"
	EffectCancel  = "cancel"
	EffectControl = "control"
)

// Refused gives the reason why a record is dead-lettered instead of forwarded.
type Refused struct {
	Reason string `json:"reason"`
	Detail string `json:"detail"`
}

// Explain reports what a scheduler with this configuration would do with a record. A negative rec.Offset means that the record is
// not written yet. Unlike ExplainAt, Explain does not compare the topic id in a control record with the real topic's id.
func Explain(c *config.Config, rec *delay.Record) (Explanation, error) {
	x, err := newExplainer(c)
	if err != nil {
		return Explanation{}, err
	}
	return x.explain(rec)
}

// ExplainAt is like Explain, for the record at position, given as topic/partition/offset. If Kafka has deleted that record
// but it had been carried or rescheduled, ExplainAt explains the latest copy.
func ExplainAt(ctx context.Context, c *config.Config, position string) (Explanation, error) {
	x, err := newExplainer(c)
	if err != nil {
		return Explanation{}, err
	}
	var rec *delay.Record
	rec, x.topicID, err = readRecord(ctx, c, position)
	if errors.Is(err, fetch.ErrNoRecord) {
		if latest, ok := latestCopy(ctx, c, position); ok {
			rec, x.topicID, err = readRecord(ctx, c, latest)
			x.notes = []string{"Kafka has deleted " + position + "; this is its latest copy, " + latest}
		}
	}
	if err != nil {
		return Explanation{}, err
	}
	progress := inspect.LatestProgress(ctx, c, x.sources.Of(rec.Topic), rec.Topic, rec.Partition)
	x.progress = progress
	e, err := x.explain(rec)
	if unread := progress.Err(); unread != nil {
		e.Notes = append(e.Notes, "it is unknown whether the record stays pending until it is due: "+inspect.ErrText(unread))
	}
	return e, err
}

// latestCopy returns the position of the latest copy of a carried or rescheduled record. It hides lookup errors
// and returns false, so that the caller reports its own, more useful error: the record does not exist.
func latestCopy(ctx context.Context, c *config.Config, position string) (latest string, ok bool) {
	at, err := delay.ParsePosition(position)
	if err != nil {
		return "", false
	}
	service, err := pending.New(c, pending.Options{})
	if err != nil {
		return "", false
	}
	defer service.Close()
	d, err := service.Show(ctx, at, nil)
	if err != nil {
		return "", false
	}
	return d.Position.String(), d.Carried || d.Rescheduled
}

// explainer explains records, and caches a parser for each topic. It is not safe for concurrent use.
type explainer struct {
	config   *config.Config
	sources  *setup.Sources
	parsers  map[string]*delay.Parser
	progress sourcelog.EarlierRules
	topicID  offset.TopicID // zero if unknown
	notes    []string       // added to every explanation
}

func newExplainer(c *config.Config) (*explainer, error) {
	all, err := setup.NewSources(c)
	if err != nil {
		return nil, err
	}
	return &explainer{config: c, sources: all, parsers: map[string]*delay.Parser{}, progress: sourcelog.Unlisted{}}, nil
}

func (x *explainer) explain(rec *delay.Record) (Explanation, error) {
	c := x.config
	src, ok := c.SourceFor(rec.Topic)
	if !ok {
		return Explanation{Topic: rec.Topic}, fmt.Errorf("topic %s: %w (sources: %s)", rec.Topic, ErrNoSource, strings.Join(setup.SourceTopics(c), ", "))
	}
	rules := x.sources.Of(rec.Topic)
	name := fmt.Sprintf("%s (%s)", inspect.SourcePath(c, src), strings.Join(src.Topics, ", "))
	e := Explanation{Topic: rec.Topic, Source: name, DeadLetter: rules.Rules.DeadLetter(rec.Topic), Notes: slices.Clone(x.notes)}
	first := e.setPosition(rec, x.topicID)
	e.setEffect(rec, x.topicID)
	if e.Name != "" && rules.NamesPerKey {
		e.Notes = append(e.Notes, "the name reaches only a record with the same key")
	}
	if delay.HasNull(rec.Headers) {
		e.Notes = append(e.Notes, "its null headers count as absent")
	}
	e.Name = maskedName(c, e.Name)
	if e.Effect == EffectCancel || e.Effect == EffectControl {
		return e, nil
	}
	parser := x.parser(rec.Topic, rules.Rules)
	outcome := sourcelog.Judge(rules, parser, rec, x.progress)
	req := outcome.Request
	ref := outcome.Refusal
	if ref == nil && req.Conflict != nil {
		ref = req.Conflict
		e.Due = new(safejson.Time(req.Due))
		e.DueMS = req.Due
	}
	if ref != nil {
		e.Refused = &Refused{Reason: string(ref.Reason), Detail: rules.MaskedDetail(rec, ref)}
		return e, nil
	}
	base := safejson.Time(req.Base)
	due := safejson.Time(req.Due)
	e.Base = &base
	e.Due = &due
	e.DueMS = req.Due
	found := parser.Last()
	e.BaseFrom = baseFrom(src, first, found)
	if found.Swapped != "" {
		e.Notes = append(e.Notes, found.SwappedHint())
	}
	e.Target = req.Target
	e.Attempt = req.Attempt
	e.Hops = req.Hops
	e.setExpiry(rules.Rules, first, &req)
	if req.Expires == 0 && hasHeader(rec, delay.HeaderDelayDeadline) {
		e.Notes = append(e.Notes, delay.HeaderDelayDeadline+" is ignored: it applies only to a retry of the record that was delivered with it")
	}
	if req.Snoozed {
		e.Notes = append(e.Notes, "it is a snooze, and uses no attempt")
	} else if hasHeader(rec, delay.HeaderRetrySnooze) {
		e.Notes = append(e.Notes, delay.HeaderRetrySnooze+" is ignored: a snooze needs a retry source, the value true, and "+
			delay.HeaderDelayMS+" or "+delay.HeaderDeliverAt)
	}
	if req.Excused > 0 {
		e.Notes = append(e.Notes, fmt.Sprintf("%d of the attempts before this one do not count, because the target had an outage", req.Excused))
	}
	if note := jitterRange(rules, first, &req, found); note != "" {
		e.Notes = append(e.Notes, note)
	}
	return e, nil
}

// setEffect notes in the explanation which earlier records rec replaces or cancels. It ignores malformed headers,
// which are reported later, when the record is parsed.
func (e *Explanation) setEffect(rec *delay.Record, topicID offset.TopicID) {
	switch effect := delay.EffectOf(rec); effect.Kind {
	case delay.Replaces:
		e.Effect = EffectReplace
		e.Name = string(effect.Name)
	case delay.Cancels:
		e.Effect = EffectCancel
		e.Name = string(effect.Name)
	case delay.Controls:
		if control, err := delay.ReadControl(rec); err == nil && control.For(topicID.String()) {
			e.Effect = EffectControl
			e.Cancels = control.Offsets
		}
	case delay.NoEffect:
	}
}

// setExpiry fills in when the record expires. If it would expire before it can be sent, setExpiry marks it as refused.
func (e *Explanation) setExpiry(rules *delay.Rules, rec *delay.Record, req *delay.Request) {
	deadline := rules.Deadline(req.Due, req.Expires)
	if deadline == math.MaxInt64 {
		return
	}
	e.Expires = new(safejson.Time(deadline))
	e.ExpiresMS = deadline
	e.ExpiresFrom = "max_lateness " + rules.MaxLateness.String() + " after the due time"
	switch {
	case deadline != req.Expires:
	case req.ExpiresFromDelivery:
		e.ExpiresFrom = "the header " + delay.HeaderDelayDeadline + " of the delivery that failed"
	default:
		e.ExpiresFrom = "the header " + delay.HeaderDelayExpiresAt
	}
	earliest := req.Due
	if rec.AppendTime || rec.Offset < 0 { // Ignore a timestamp that a producer set: it may be in the future.
		earliest = max(earliest, rec.Timestamp)
	}
	if earliest > deadline {
		ref := delay.Pack(rec, req, nil).Expired(rules, req.Due).Refusal()
		e.Refused = &Refused{Reason: string(ref.Reason), Detail: ref.Detail}
	}
}

func (x *explainer) parser(topic string, r *delay.Rules) *delay.Parser {
	if x.parsers[topic] == nil {
		x.parsers[topic] = delay.NewParser(topic, r)
	}
	return x.parsers[topic]
}

// ErrPosition means that a string is not a valid topic/partition/offset.
var ErrPosition = errors.New("want TOPIC/PARTITION/OFFSET, such as orders-delay/0/42")

// readRecord reads the record at position, given as topic/partition/offset.
func readRecord(ctx context.Context, c *config.Config, position string) (_ *delay.Record, id offset.TopicID, _ error) {
	at, err := parsePosition(strings.Split(position, "/"))
	if err != nil {
		return nil, id, fmt.Errorf("%q: %w", position, err)
	}
	admin, err := setup.Admin(c)
	if err != nil {
		return nil, id, err
	}
	defer admin.Close()
	// SourceTopics lists all topics to find the record's topic, because a metadata request that names a topic could auto-create
	// it.
	topics, err := inspect.SourceTopics(ctx, admin, c, []string{at.topic})
	if err != nil {
		return nil, id, err
	}
	rec, err := admin.ReadRecord(ctx, at.topic, at.partition, at.offset)
	return &rec, topics[0].ID, err
}

// setPosition fills in the record's partition, offset and delay id. It returns the record from which to compute the due
// time: if rec is a copy of an earlier record, the result has the original's offset and timestamp.
func (e *Explanation) setPosition(rec *delay.Record, topicID offset.TopicID) *delay.Record {
	if rec.Offset < 0 {
		e.DelayID = fmt.Sprintf("%s/<partition>/<offset>/%d", rec.Topic, rec.Timestamp)
		return rec
	}
	e.Partition = new(rec.Partition)
	e.Offset = new(rec.Offset)
	first := *rec
	if c, err := delay.ReadCopy(rec); err == nil {
		first.Offset = c.First
		first.Timestamp = c.Timestamp
		first.AppendTime = c.AppendTime
		e.CopyOf = delay.Position{Topic: rec.Topic, Partition: c.Partition, Offset: c.Of}.String()
		note := "a copy is sent only if its record was still pending; scheduler pending show tells"
		if !c.For(topicID, rec.Partition) || c.Of >= rec.Offset {
			note = "the copy was written to another topic id or partition, as in a mirror, so the scheduler holds it: see scheduler offsets accept"
		}
		e.Notes = append(e.Notes, note)
	}
	e.DelayID = delay.Identity(rec.Topic, rec.Partition, first.Offset, first.Timestamp)
	return &first
}

// baseFrom tells the user which time the record's delay is counted from, such as the broker's append time.
func baseFrom(src *config.Source, rec *delay.Record, found delay.Findings) string {
	switch {
	case found.FromFailure:
		return "the time of the failure, because the record's timestamp is older"
	case src.Base == "origin-time" && hasHeader(rec, delay.HeaderOriginTime):
		return "the header " + delay.HeaderOriginTime
	case rec.AppendTime:
		return "the broker's append time"
	}
	return "the record's timestamp, as the producer set it"
}

func hasHeader(rec *delay.Record, name string) bool {
	return slices.ContainsFunc(rec.Headers, func(h delay.Header) bool { return string(h.Key) == name && h.Value != nil })
}

// maskedName returns a record's delay-name, or "***" if the setting dead_letters.mask hides any part of that name.
func maskedName(c *config.Config, name string) string {
	if name == "" {
		return ""
	}
	rec := delay.Record{Headers: []delay.Header{{Key: []byte(delay.HeaderDelayName), Value: []byte(name)}}}
	if _, _, headers := recordview.Show(mask.New(c.DeadLetters.Mask), &rec); headers[0].Masked {
		return "***"
	}
	return name
}
