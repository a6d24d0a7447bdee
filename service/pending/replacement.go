package pending

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
)

// replacement returns a new record with rec's content and another due time. It drops the delay-carry and delay-rescheduled
// headers, which mark a copy, and the headers that would override or contradict deliver-at. The timestamp is new, so that
// the topic's retention counts from now.
func replacement(rec *delay.Record, due int64, now time.Time) delay.Outgoing {
	headers := slices.DeleteFunc(slices.Clone(rec.Headers), func(h delay.Header) bool {
		key := string(h.Key)
		return key == delay.HeaderNextRetryTime || key == delay.HeaderDeliverAt || key == delay.HeaderDelayMS ||
			key == delay.HeaderDelayCarry || key == delay.HeaderDelayRescheduled
	})
	headers = append(headers, delay.Header{Key: []byte(delay.HeaderDeliverAt), Value: strconv.AppendInt(nil, due, 10)})
	return delay.Outgoing{Topic: rec.Topic, Key: rec.Key, Value: rec.Value, Headers: headers, Timestamp: now.UnixMilli()}
}

// retention returns a topic's retention.ms, or 0 if it is unlimited or cannot be read. It ignores
// read errors, which "scheduler check" reports.
func (s *Service) retention(ctx context.Context, topic string) int64 {
	configs, _ := s.admin.TopicConfigs(ctx, topic)
	ms, _ := strconv.ParseInt(configs[topic]["retention.ms"].Value, 10, 64)
	return max(ms, 0)
}

// whyInvalid returns why a copy or replacement would not be delivered, or "" if it would.
func (c *changer) whyInvalid(parser *delay.Parser, original *delay.Record, out *delay.Outgoing) string {
	timestamps := []int64{out.Timestamp}
	// The broker will set the new timestamp, so validate the record with the earliest and the
	// latest timestamp that clock skew allows.
	if original.AppendTime {
		skew := c.config.Clock.MaxSkew.Milliseconds()
		timestamps = []int64{out.Timestamp - skew, out.Timestamp + skew}
	}
	for _, timestamp := range timestamps {
		rec := *original
		rec.Timestamp = timestamp
		rec.Headers = out.Headers
		req := c.p.judgeUnlisted(parser, &rec)
		if ref := cmp.Or(req.Refusal, req.Conflict); ref != nil {
			return "with the new time, the record would be dead-lettered: " + c.p.source.MaskedDetail(&rec, ref)
		}
		carried := c.p.source.Carry || c.p.source.CarryAuto
		if c.retention > 0 && !carried && req.Due-timestamp >= c.retention {
			return fmt.Sprintf("Kafka may delete the record before it is due: choose an earlier time, raise retention.ms (%d) of %s, or set sources[].carry: true", c.retention, c.p.topic)
		}
		if req.Expires > 0 && req.Expires <= out.Timestamp {
			return fmt.Sprintf("the record expired at %s (%s), and goes to the DLQ", utc(safejson.Time(req.Expires)), delay.HeaderDelayExpiresAt)
		}
		if req.Expires > 0 && req.Due >= req.Expires {
			return fmt.Sprintf("the record expires at %s (%s): choose an earlier time", utc(safejson.Time(req.Expires)), delay.HeaderDelayExpiresAt)
		}
	}
	return ""
}

// whyNotReplaceable returns why a record cannot be replaced without risking a second delivery, or "" if it can.
func (c *changer) whyNotReplaceable(e entry, now time.Time) string {
	switch {
	case !e.is(named):
		return "the record has no " + delay.HeaderDelayName + " header"
	case c.notDue(e, now.Add(writeAllowance)):
		return ""
	case e.is(expiresEarly):
		return "the record is due after its deadline, so it may be a dead letter already"
	case e.due > now.Add(c.config.Clock.MaxSkew+writeAllowance).UnixMilli():
		return "an earlier reschedule of the record is not confirmed yet"
	}
	return fmt.Sprintf("the record is overdue or due within %v (clock.max_skew plus %v)", c.config.Clock.MaxSkew+writeAllowance, writeAllowance)
}
