package partitioners

import (
	"context"
	"errors"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/cluster/placement"
	"delay-scheduler/service/cluster/setup"
)

// Together is how many targets to pass to Sample at once. Each takes about 16 KiB meanwhile.
const Together = 128

// Sampler reads some records of topics, as kafkaadmin.Admin does.
type Sampler interface {
	Sample(ctx context.Context, topics []string, each func(*delay.Record) (more bool)) map[string]*kafkaadmin.Sampled
}

// Result is the sample of one target.
type Result struct {
	placement.Sample
	Err error // why a part of the target, or all of it, was left out
	// Unread means that there is no sample, because of Err.
	Unread bool
}

// Temporary reports whether there is no sample, but another attempt may soon get one.
func (r *Result) Temporary() bool {
	final := errors.Is(r.Err, acl.ErrDenied) || errors.Is(r.Err, connection.ErrUnknownTopic) || errors.Is(r.Err, kafkaio.ErrBatchTooLarge)
	return r.Unread && !final
}

// Choose is like placement.Sample.Choose, but keeps the current partitioner of a target that was not read.
func (r *Result) Choose(current delay.Partitioner) placement.Choice {
	switch {
	case r.Temporary():
		return placement.Choice{Partitioner: current, Because: "it cannot be read at present (" + r.Err.Error() + ")"}
	case r.Unread:
		return placement.Choice{Partitioner: current, Because: "it cannot be read"}
	}
	return r.Sample.Choose(current)
}

// Sample samples each target once.
func Sample(ctx context.Context, from Sampler, targets []string) map[string]*Result {
	results := make(map[string]*Result, len(targets))
	for _, target := range targets {
		results[target] = &Result{}
	}
	sampled := from.Sample(ctx, targets, func(rec *delay.Record) bool { return results[rec.Topic].Add(rec) })
	for target, r := range results {
		s := sampled[target]
		r.Partitions = s.Partitions
		r.Err = s.Err
		r.Unread = s.Err != nil && !s.Answered
	}
	return results
}

// KeepsMurmur2 reports whether a target is a source or a redelivery topic, which auto does not sample. Commands find a source's
// pending records by murmur2, and no other producer writes to a redelivery topic.
func KeepsMurmur2(sources *setup.Sources, target string) bool {
	return sources.IsSource(target) || sources.BusinessOf(target) != target
}
