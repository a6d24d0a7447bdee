package stage

import (
	"context"
	"time"

	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/inspect"
	"delay-scheduler/service/cluster/setup"
)

// maxRateSpan is the longest interval over which a topic's write rate is averaged. If two reads of the
// end offsets are further apart, no rate is computed, because it would not describe the present.
const maxRateSpan = time.Minute

// Survey reads the offsets of all business topics and their delay, retry, redelivery and dead-letter
// topics, whichever member owns the partitions. It reads no records. It is not safe for concurrent use.
type Survey struct {
	ends   map[string]int64 // the sum of each topic's end offsets at the last read
	readAt time.Time
}

// Read returns the backlog of each topic, but does not count the pending records of source topics. From the second call on, it
// also sets Stage.Rate.
func (v *Survey) Read(ctx context.Context, admin *kafkaadmin.Admin, sources *setup.Sources) ([]Stage, error) {
	topics, err := admin.Topics(ctx)
	if err != nil {
		return nil, err
	}
	stages := find(sources, inspect.TopicNames(topics))
	now := time.Now()
	if _, err := readOffsets(ctx, admin, stages, redeliveryGroups(stages)); err != nil {
		return nil, err
	}
	v.addRates(stages, now)
	return stages, nil
}

func (v *Survey) addRates(stages []Stage, now time.Time) {
	ends := map[string]int64{}
	span := now.Sub(v.readAt)
	for i := range stages {
		s := &stages[i]
		if s.EndOffset == nil {
			continue
		}
		ends[s.Topic] = *s.EndOffset
		// Compute no rate for a topic whose end offset has decreased: that topic was recreated.
		if before, ok := v.ends[s.Topic]; ok && before <= *s.EndOffset && span > 0 && span <= maxRateSpan {
			s.Rate = new(float64(*s.EndOffset-before) / span.Seconds())
		}
	}
	v.ends = ends
	v.readAt = now
}
