package dlqservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"

	"delay-scheduler/delay"
	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/deadletter"
)

// replayProducer replays one dead-letter topic. One goroutine uses it.
type replayProducer struct {
	replayProducers
	transactionalID string
	lease           *lease
	checkpoints     checkpointLog
	transactional   map[string]string // by target: see whyTransactions

	// Both are created on first use.
	writer     *produce.BatchWriter
	transactor *produce.Transactor
}

// Open implements deadletter.Producers.
func (o replayProducers) Open(topic string) (deadletter.Producer, error) {
	return &replayProducer{
		replayProducers: o,
		transactionalID: o.name + "." + topic,
		lease:           &lease{admin: o.admin, group: o.ownerGroup, topic: topic, term: o.leaseTerm},
		checkpoints:     checkpointLog{checkpointReader: checkpointReader{o.admin, o.group, topic}, partBytes: maxPartBytes},
		transactional:   map[string]string{},
	}, nil
}

// Own implements deadletter.Producer.
func (o *replayProducer) Own(ctx context.Context) ([]deadletter.Checkpoint, error) {
	if o.transactor != nil {
		if err := o.transactor.Own(ctx); err != nil {
			return nil, replayError(err)
		}
	}
	err := o.lease.take(ctx)
	if errors.Is(err, connection.ErrForbidden) {
		// Prefer the error about the checkpoints, which names the ACL that is usually missing.
		_, denied := o.checkpoints.load(ctx)
		return nil, cmp.Or(denied, replayError(err))
	}
	if err != nil && !isTopicGone(err) {
		return nil, err
	}
	return o.checkpoints.load(ctx)
}

// Send implements deadletter.Producer.
func (o *replayProducer) Send(ctx context.Context, records []delay.Outgoing, m deadletter.Checkpoint) error {
	plain, atomic, err := o.divide(ctx, records)
	if err == nil && len(plain) > 0 {
		err = o.write(ctx, records, plain, m)
	}
	if err == nil {
		err = o.complete(ctx, records, atomic, o.checkpoints.withOpenIntent(m))
	}
	if refused, ok := errors.AsType[*kafkaio.RecordError](err); ok && connection.IsForbidden(refused.Err) {
		err = fmt.Errorf("%w: %w", err, acl.Missing(acl.Write, acl.Topic, records[refused.Index].Topic))
	}
	return replayError(err)
}

func positionOf(r *delay.Outgoing) *delay.Position { return r.Tag.(*delay.Position) }

// divide returns the indexes of the unwritten records that need no transaction, and of those that do.
func (o *replayProducer) divide(ctx context.Context, records []delay.Outgoing) (plain, atomic []int, err error) {
	keyless := map[int]string{}
	for i := range records {
		target := records[i].Topic
		why, known := o.transactional[target]
		if !known {
			if why, err = o.whyTransactions(ctx, target); err != nil {
				return nil, nil, err
			}
			o.transactional[target] = why
		}
		switch {
		case why == whyCompacted && records[i].Key == nil: // It would abort the transaction of the others.
			keyless[i] = "the target rejects the record: it has no key, and " + target + " is compacted"
		case why != "":
			atomic = append(atomic, i)
		case positionOf(&records[i]).IsZero():
			plain = append(plain, i)
		}
	}
	if len(keyless) > 0 {
		return nil, nil, &deadletter.RefusedError{Why: keyless}
	}
	return plain, atomic, nil
}

// write commits an intent for the records with the given indexes, and then writes them.
func (o *replayProducer) write(ctx context.Context, records []delay.Outgoing, which []int, m deadletter.Checkpoint) error {
	in, err := o.checkpoints.openIntent(ctx, m)
	if err != nil {
		return err
	}
	w, err := o.place(ctx, records, which, in)
	if err != nil || len(w.byTarget) == 0 {
		return cmp.Or(err, w.unplaced)
	}
	if err := o.confirmed(ctx, func() error { return o.checkpoints.commitIntent(ctx, m, in) }); err != nil {
		return err
	}
	if o.writer == nil {
		if o.writer, err = produce.NewBatchWriter(o.options, o.lease.permit, o.log); err != nil {
			return err
		}
	}
	// Confirm again: a process that takes over from now on sees the intent, and waits for the lease to end.
	err = o.confirmed(ctx, func() error {
		return o.lease.hold(ctx, func(ctx context.Context) error { return o.writer.Write(ctx, w.byTarget) })
	})
	onlyRejections, failure := w.report(records, which)
	if err != nil || !onlyRejections {
		o.closeWriter() // It must resend nothing during a search, and may refuse further records.
	}
	if err != nil && failure != nil {
		return fmt.Errorf("%w: %s", err, failure.Error()) // The records' errors say nothing certain.
	}
	return cmp.Or(err, failure, w.unplaced)
}

// confirmed calls do if no other process has taken over.
func (o *replayProducer) confirmed(ctx context.Context, do func() error) error {
	if err := o.lease.confirm(ctx); err != nil {
		return err
	}
	return do()
}

// placedWrite holds the records of one attempt, each with its partition.
type placedWrite struct {
	byTarget map[string][]delay.Outgoing
	results  []produce.Written // in the order of the given indexes; Partition is -1 for a record that is left out
	unplaced error             // why records are left out
}

// keylessRun is how many records without a key go to one partition in a row.
const keylessRun = 1000

// place chooses the partitions and adds them to the intent. It leaves out the records of a partition whose end is unknown.
func (o *replayProducer) place(ctx context.Context, records []delay.Outgoing, which []int, in *intent) (placedWrite, error) {
	w := placedWrite{byTarget: map[string][]delay.Outgoing{}, results: make([]produce.Written, len(which))}
	counts := map[string]int{}
	for _, i := range which {
		counts[records[i].Topic]++
	}
	targets := map[string]*kafkaadmin.Ends{}
	for target := range counts {
		ends, err := o.admin.HighWatermarks(ctx, target)
		if err != nil {
			return w, err // It has existed, so it may only seem to be missing.
		}
		targets[target] = &ends
		in.forgetReplaced(target, &ends)
	}
	first := rand.IntN(1 << 20)
	for n, i := range which {
		r := records[i]
		ends := targets[r.Topic]
		p := r.Placement.Partition(r.Key, int32(len(ends.Partitions)))
		if p < 0 {
			p = healthyPartition(ends, first+n/keylessRun)
		}
		if err := ends.Partitions[p].Err; err != nil {
			w.results[n].Partition = -1
			w.unplaced = err
			continue
		}
		in.add(&r, p, ends)
		w.results[n] = produce.Written{Partition: p, Offset: produce.NoOffset}
		r.Tag = &w.results[n]
		if w.byTarget[r.Topic] == nil {
			w.byTarget[r.Topic] = make([]delay.Outgoing, 0, counts[r.Topic])
		}
		w.byTarget[r.Topic] = append(w.byTarget[r.Topic], r)
	}
	return w, nil
}

// healthyPartition returns the first partition from a given one that has a leader, or any if none has.
func healthyPartition(ends *kafkaadmin.Ends, from int) int32 {
	for i := range ends.Partitions {
		if p := (from + i) % len(ends.Partitions); ends.Partitions[p].Err == nil {
			return int32(p)
		}
	}
	return 0
}

// report sets the positions of the records that were acknowledged, and returns the errors of the others.
func (w *placedWrite) report(records []delay.Outgoing, which []int) (onlyRejections bool, _ error) {
	var failed []*kafkaio.RecordError
	for n, result := range w.results {
		r := &records[which[n]]
		if refusal, ok := errors.AsType[*kafkaio.Error](result.Err); ok {
			failed = append(failed, &kafkaio.RecordError{Index: which[n], Err: refusal})
		} else if result.Timestamp != 0 { // Only an acknowledgement sets it.
			*positionOf(r) = delay.Position{Topic: r.Topic, Partition: result.Partition, Offset: result.Offset}
		}
	}
	if len(failed) == 0 {
		return true, nil
	}
	failed[0].Others = failed[1:]
	return len(permanentRejections(failed[0])) == len(failed), failed[0]
}

// complete commits a batch's checkpoint, in a transaction with the records at the given indexes if there are any.
func (o *replayProducer) complete(ctx context.Context, records []delay.Outgoing, which []int, m deadletter.Checkpoint) error {
	if len(which) == 0 {
		if o.checkpoints.before(m).Intent != "" && o.lease.permit() == nil {
			return o.checkpoints.commit(ctx, m) // A process that has taken over is still waiting, because of the intent.
		}
		return o.confirmed(ctx, func() error { return o.checkpoints.commit(ctx, m) })
	}
	some := records
	if len(which) < len(records) {
		some = make([]delay.Outgoing, len(which))
		for n, i := range which {
			some[n] = records[i]
		}
	}
	err := o.confirmed(ctx, func() error { return o.transact(ctx, some, m, o.transactional[some[0].Topic]) })
	if refused, ok := errors.AsType[*kafkaio.RecordError](err); ok {
		for _, r := range append([]*kafkaio.RecordError{refused}, refused.Others...) {
			r.Index = which[r.Index]
		}
	}
	return err
}

// EndIntent implements deadletter.Producer.
func (o *replayProducer) EndIntent(ctx context.Context, m deadletter.Checkpoint) error {
	m = o.checkpoints.before(m)
	if m.Intent == "" {
		return nil
	}
	m.Until = 0
	m.Intent = ""
	err := o.confirmed(ctx, func() error { return o.checkpoints.commit(ctx, m) })
	if isTopicGone(err) {
		return nil // So is the intent.
	}
	return replayError(err)
}

func (o *replayProducer) closeWriter() {
	if o.writer != nil {
		o.writer.Close()
		o.writer = nil
	}
}

// Close implements deadletter.Producer.
func (o *replayProducer) Close(ctx context.Context) error {
	o.closeWriter()
	if o.transactor == nil {
		return nil
	}
	return o.transactor.Close(ctx)
}
