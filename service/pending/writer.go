package pending

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/cluster/setup"
)

// typicalRecord is the record size, in bytes, from which produce.NewWriter computes how many records its queue holds. A
// small size gives a queue long enough for a whole batch. Memory stays bounded, because the caller limits a batch's bytes.
const typicalRecord = 8 << 10

// writer appends to one topic with acks=all.
type writer interface {
	write(ctx context.Context, partition int32, records []delay.Outgoing) []produce.Written
	Close()
}

// requireWrite fails before the first write if the ACLs would refuse one. The change is then certainly not made, in any topic.
func (s *Service) requireWrite(ctx context.Context, plan *Plan) error {
	if plan.change.DryRun {
		return nil
	}
	var topics []string
	for i := range plan.finders {
		topics = append(topics, plan.finders[i].p.topic)
	}
	slices.Sort(topics)
	topics = slices.Compact(topics)
	states, _ := s.admin.DescribeTopics(ctx, topics...) // After an error, the writes themselves say what is wrong.
	denied := slices.DeleteFunc(topics, func(topic string) bool { return !states[topic].Operations.Denies("WRITE") })
	if len(denied) > 0 {
		return fmt.Errorf("nothing was changed: %w", acl.Missing(acl.Write, acl.Topic, denied...))
	}
	return nil
}

type kafkaWriter struct{ *produce.Writer }

func newKafkaWriter(ctx context.Context, c *config.Config, topic string) (writer, error) {
	w, err := produce.NewWriter(ctx, setup.Cluster(c, zap.NewNop()), topic, typicalRecord)
	if err != nil {
		return nil, err
	}
	return kafkaWriter{w}, nil
}

func (w kafkaWriter) write(ctx context.Context, partition int32, records []delay.Outgoing) []produce.Written {
	results := make([]produce.Written, len(records))
	open := map[*produce.Written]bool{} // this call's unacknowledged records; late results of an earlier call are ignored
	for i, r := range records {
		r.Tag = &results[i]
		results[i].Err = w.WriteTo(ctx, partition, r)
		if results[i].Err == nil {
			open[&results[i]] = true
		}
	}
	for len(open) > 0 {
		select {
		case r := <-w.Results():
			if result := r.Tag.(*produce.Written); open[result] {
				*result = r
				delete(open, result)
			}
		case <-ctx.Done():
			for result := range open {
				result.Err = fmt.Errorf("write to %s/%d: it may or may not have been written: %w", records[0].Topic, partition, context.Cause(ctx))
			}
			return results
		}
	}
	return results
}
