package app

import "delay-scheduler/service/admin"

// This file converts between this package's exported types and their counterparts in service/admin.

// convertAll converts each element of a slice. A nil slice stays nil.
func convertAll[From, To any](all []From, convert func(From) To) []To {
	if all == nil {
		return nil
	}
	out := make([]To, len(all))
	for i, v := range all {
		out[i] = convert(v)
	}
	return out
}

func toAdminRung(r Rung) admin.Rung                   { return admin.Rung(r) }
func toAdminHeld(h HeldPartition) admin.HeldPartition { return admin.HeldPartition(h) }
func toHeld(h admin.HeldPartition) HeldPartition      { return HeldPartition(h) }

func (o AccessOptions) toAdmin() admin.AccessOptions {
	return admin.AccessOptions{
		Topics: o.Topics, Groups: o.Groups, Ladder: convertAll(o.Ladder, toAdminRung), Old: o.Old, Checks: o.Checks, Pause: o.Pause,
		Operator: o.Operator, Changes: o.Changes,
	}
}

func (o TopicsOptions) toAdmin() admin.TopicsOptions {
	return admin.TopicsOptions{
		Topic: o.Topic, Partitions: o.Partitions, Replication: o.Replication, Groups: o.Groups,
		Ladder: convertAll(o.Ladder, toAdminRung), MaxDelay: o.MaxDelay, Pause: o.Pause,
	}
}

func (o SendOptions) toAdmin() admin.SendOptions {
	out := admin.SendOptions{Topic: o.Topic, Record: o.Record, Count: o.Count, Rate: o.Rate, Wait: o.Wait, Timeout: o.Timeout, Warn: o.Warn}
	if o.Progress != nil {
		out.Progress = func(p admin.SendProgress) { o.Progress(SendProgress(p)) }
	}
	return out
}

func toSendResult(r admin.SendResult) SendResult {
	return SendResult{
		Topic: r.Topic, Target: r.Target, Written: r.Written, Failed: r.Failed, Arrived: r.Arrived, DeadLettered: r.DeadLettered,
		Cancelled: r.Cancelled, Missing: r.Missing, Early: r.Early, Duplicates: r.Duplicates, P50: r.P50, P99: r.P99, Max: r.Max,
		Took: r.Took, Records: convertAll(r.Records, toSent), Trouble: r.Trouble,
	}
}

func toSent(s admin.Sent) Sent {
	out := Sent{
		ID: s.ID, Partition: s.Partition, Offset: s.Offset, Written: s.Written, Due: s.Due,
		CancelledBy: (*CancelledBy)(s.CancelledBy),
	}
	if a := s.Arrival; a != nil {
		out.Arrival = &Arrival{Topic: a.Topic, Partition: a.Partition, Offset: a.Offset, At: a.At, Late: a.Late, Refused: (*Refused)(a.Refused)}
	}
	return out
}

func toExplanation(e admin.Explanation) Explanation {
	return Explanation{
		Topic: e.Topic, Partition: e.Partition, Offset: e.Offset, Source: e.Source, Base: e.Base, BaseFrom: e.BaseFrom, Due: e.Due,
		DueMS: e.DueMS, Target: e.Target, Attempt: e.Attempt, Hops: e.Hops, DeadLetter: e.DeadLetter, DelayID: e.DelayID,
		Refused: (*Refused)(e.Refused), Notes: e.Notes, Effect: e.Effect, Name: e.Name, Cancels: e.Cancels, Expires: e.Expires,
		ExpiresMS: e.ExpiresMS, ExpiresFrom: e.ExpiresFrom, CopyOf: e.CopyOf,
	}
}

func toPartitionOffsets(p admin.PartitionOffsets) PartitionOffsets {
	return PartitionOffsets{
		Topic: p.Topic, Partition: p.Partition, Committed: p.Committed, LogStart: p.LogStart, LogEnd: p.LogEnd, Lag: p.Lag,
		Problem: p.Problem, Progress: p.Progress, ProgressRecords: p.ProgressRecords, RollbackHolds: p.RollbackHolds,
		MetadataCharacters: p.MetadataCharacters, MetadataVersion: p.MetadataVersion, Known: p.Known, Horizon: p.Horizon,
		HorizonOffset: p.HorizonOffset, Lanes: convertAll(p.Lanes, func(v admin.LaneMark) LaneMark { return LaneMark(v) }),
		PendingExceptions: p.PendingExceptions, DoneExceptions: p.DoneExceptions, Skippable: p.Skippable, Encoding: p.Encoding,
		CopiesJudged: p.CopiesJudged, CopiesRejected: p.CopiesRejected, Held: (*HeldPartition)(p.Held),
		Decision: toDecision(p.Decision), Counted: (*Counted)(p.Counted),
	}
}

func toDecision(d *admin.Decision) *Decision {
	if d == nil {
		return nil
	}
	return &Decision{Below: d.Below, Choice: d.Choice, By: (*Operator)(d.By)}
}

func toStage(s admin.Stage) Stage {
	return Stage{
		Business: s.Business, Stage: s.Stage, Topic: s.Topic, EndOffset: s.EndOffset, Waiting: s.Waiting, Estimated: s.Estimated,
		Groups: convertAll(s.Groups, func(v admin.GroupLag) GroupLag { return GroupLag(v) }), Oldest: s.Oldest,
		LastError: s.LastError, Unknown: s.Unknown,
	}
}

func toHealth(h admin.Health) Health {
	return Health{
		Ready: h.Ready, Why: h.Why, DegradedParts: h.DegradedParts,
		Degraded: convertAll(h.Degraded, func(v admin.Trouble) Trouble { return Trouble(v) }),
	}
}
