package inspect

import (
	"context"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/scheduler"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/sourcelog"
)

// EachOldest is like kafkaadmin.Admin.EachFirstRecord, but yield may read the progress that Pending needs. A refused record is
// therefore read again at the end, and yielded while no connection is in use.
func EachOldest(ctx context.Context, admin *kafkaadmin.Admin, sources *setup.Sources, from map[string]map[int32]int64, yield func(delay.Record)) (why map[string]error) {
	var refused []delay.Position
	why = admin.EachFirstRecord(ctx, from, func(rec delay.Record) {
		if !needsProgress(&rec, sources.Of(rec.Topic)) {
			yield(rec)
			return
		}
		refused = append(refused, delay.Position{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset})
	})
	for _, at := range refused {
		rec, err := admin.ReadRecord(ctx, at.Topic, at.Partition, at.Offset)
		if err != nil {
			why[at.Topic] = err
			continue
		}
		yield(rec)
	}
	return why
}

// needsProgress reports whether only the commit can tell if a record is refused.
func needsProgress(rec *delay.Record, source scheduler.Source) bool {
	parser := delay.NewParser(rec.Topic, source.Rules)
	ref := sourcelog.Judge(source, parser, rec, sourcelog.Unlisted{}).Refusal
	return parser.Ambiguous(rec) || ref != nil && ref.Reason.Deferrable()
}

// Pending computes a record's due time and target as the scheduler does. It leaves both unset for a record that does not wait,
// such as a cancel.
func Pending(rec delay.Record, source scheduler.Source, progress sourcelog.EarlierRules) preflight.Pending {
	p := preflight.Pending{Partition: rec.Partition, Offset: rec.Offset, Timestamp: safejson.Time(rec.Timestamp)}
	if outcome := judgeOne(&rec, source, progress); outcome.Refusal == nil {
		p.Due = safejson.Time(outcome.Due)
		p.Target = outcome.Target
		p.Group = string(delay.Find(rec.Headers, delay.HeaderTargetGroup))
	}
	return p
}

func judgeOne(rec *delay.Record, source scheduler.Source, progress sourcelog.EarlierRules) sourcelog.Outcome {
	return sourcelog.Judge(source, delay.NewParser(rec.Topic, source.Rules), rec, progress)
}
