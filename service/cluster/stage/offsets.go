package stage

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
)

type offsets struct {
	bounds map[string]map[int32]kafkaadmin.Bounds
	next   map[string]map[int32]int64 // by topic and partition, the offsets of the consumer group with the most lag
}

func readOffsets(ctx context.Context, admin *kafkaadmin.Admin, stages []Stage, groups []string) (offsets, error) {
	v := offsets{next: map[string]map[int32]int64{}}
	var topics []string
	for i := range stages {
		if s := &stages[i]; !slices.Contains(topics, s.Topic) { // A topic that was not listed may only be hidden.
			topics = append(topics, s.Topic)
		}
	}
	var why map[string]error
	var err error
	if v.bounds, why, err = admin.AllBounds(ctx, topics...); err != nil {
		return v, err
	}
	read := map[string]map[int32]kafkaadmin.Bounds{}
	for i := range stages {
		s := &stages[i]
		bounds, ok := v.bounds[s.Topic]
		s.Missing = errors.Is(why[s.Topic], connection.ErrUnknownTopic)
		if !ok {
			s.Fail(s.lookupError(why[s.Topic]))
			continue
		}
		var end, kept int64
		for _, b := range bounds {
			end += b.End
			kept += b.End - b.Start
		}
		s.EndOffset = &end
		switch s.Stage {
		case DeadLetters:
			s.Waiting = &kept
		case Business, Redelivery:
			read[s.Topic] = bounds
		}
	}
	return v, v.lags(ctx, admin, stages, groups, read)
}

// lookupError asks for Read on a hidden topic whose records are read too, so that one grant is enough.
func (s *Stage) lookupError(err error) error {
	if connection.IsForbidden(err) && s.Stage != Business {
		return acl.Missing(acl.Read, acl.Topic, s.Topic)
	}
	return cmp.Or(err, connection.ErrUnknownTopic)
}

// lags fills in the lag of the given consumer groups on each topic in stages. It skips a group whose offsets cannot be read.
func (v *offsets) lags(ctx context.Context, admin *kafkaadmin.Admin, stages []Stage, groups []string, read map[string]map[int32]kafkaadmin.Bounds) error {
	for _, group := range groups {
		lags, err := admin.Lags(ctx, group, read)
		if cause := context.Cause(ctx); cause != nil {
			return cause
		}
		for i := range stages {
			s := &stages[i]
			if s.group == group && err != nil {
				s.Fail(err)
			}
			lag, ok := lags[s.Topic]
			if !ok || read[s.Topic] == nil {
				continue
			}
			s.Groups = append(s.Groups, GroupLag{group, lag.Offsets})
			if s.Waiting == nil || lag.Offsets > *s.Waiting {
				s.Waiting = &lag.Offsets
				v.next[s.Topic] = lag.Next
			}
		}
	}
	for i := range stages {
		s := &stages[i]
		slices.SortFunc(s.Groups, func(a, b GroupLag) int {
			return cmp.Or(cmp.Compare(b.Waiting, a.Waiting), cmp.Compare(a.Group, b.Group))
		})
		if read[s.Topic] != nil && s.Groups == nil && s.Unknown == "" {
			s.Unknown = "no known consumer group has committed offsets for the topic"
		}
	}
	return nil
}
