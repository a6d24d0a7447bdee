package retry

import (
	"context"
	"errors"
	"fmt"

	"delay-scheduler/delay"
)

// handlerTopics is a value in the context of each handler call.
type handlerTopics struct{ business, read string }

type handlerTopicsKey struct{}

// BusinessTopic returns the entry of ConsumerOptions.Topics that a handler's record belongs to, also if the record
// is a retry from a redelivery topic. If ctx is not a handler's, as in a unit test, it returns rec.Topic.
func BusinessTopic(ctx context.Context, rec *delay.Record) string {
	if topics, ok := ctx.Value(handlerTopicsKey{}).(handlerTopics); ok {
		return topics.business
	}
	return rec.Topic
}

// ReadFrom returns the topic that the Partition and Offset of a handler's record refer to. It differs from
// rec.Topic only under ConsumerOptions.BusinessTopicInRecord.
func ReadFrom(ctx context.Context, rec *delay.Record) string {
	if topics, ok := ctx.Value(handlerTopicsKey{}).(handlerTopics); ok {
		return topics.read
	}
	return rec.Topic
}

// withBusinessTopic changes only the handler's copy, so commits and failure headers keep the real position.
func withBusinessTopic(h Handler) Handler {
	return func(ctx context.Context, rec *delay.Record) error {
		rec.Topic = BusinessTopic(ctx, rec)
		return h(ctx, rec)
	}
}

// validateRecordTopic refuses options under which a handler that selects its work by rec.Topic would not recognise a retry.
func (o ConsumerOptions) validateRecordTopic() error {
	chosen := o.BusinessTopicInRecord || o.RedeliveryTopicInRecord
	switch {
	case o.BusinessTopicInRecord && o.RedeliveryTopicInRecord:
		return errors.New("both BusinessTopicInRecord and RedeliveryTopicInRecord are set: choose one")
	case len(o.Topics) > 1 && !o.NoRedelivery && !chosen:
		return fmt.Errorf("a retry has its redelivery topic in Record.Topic, so a handler that tells %q apart by that field would miss it: "+
			"set BusinessTopicInRecord, or call retry.BusinessTopic and set RedeliveryTopicInRecord", o.Topics)
	}
	return nil
}
