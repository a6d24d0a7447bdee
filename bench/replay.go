package main

import (
	"context"
	"fmt"
	"time"

	"go.uber.org/zap"

	"delay-scheduler/deadletter"
	"delay-scheduler/delay"
	"delay-scheduler/kafka"
)

// replayRun is a replay and a copy of the same records.
type replayRun struct {
	replay, copy float64 // records a second, from the first append to the last
	whole        time.Duration
}

// replay sends dead letters again, and copies them in transactions of the same producer, in
// turns.
func (b *bench) replay(ctx context.Context) error {
	topics, remove, err := b.cluster.createAll(ctx, "dlq")
	if err != nil {
		return err
	}
	defer remove()
	d, err := b.desk(ctx, topics[0], letters{born: "nowhere"})
	if err == nil {
		err = d.read(ctx)
	}
	if err != nil {
		return err
	}
	var runs []replayRun
	for n := range b.o.cheap() {
		r, err := b.replayOnce(ctx, d)
		if err != nil {
			return err
		}
		b.say("replay %d of %d: %.0f/s, a plain transactional copy %.0f/s; store updated after %v", n+1, b.o.cheap(), r.replay, r.copy, r.whole)
		runs = append(runs, r)
	}
	ours, plain := per(runs, func(r replayRun) float64 { return r.replay }), per(runs, func(r replayRun) float64 { return r.copy })
	whole := median(per(runs, func(r replayRun) float64 { return r.whole.Seconds() }))
	share := ratio(ours, plain)
	b.report.judge(goalReplay, figure{
		Name: "replay: throughput / transactional copy", Value: share,
		Text: fmt.Sprintf("%.2f (%.0f/s against %.0f/s)", share, median(ours), median(plain)), Runs: ours, Beside: plain,
		Note: fmt.Sprintf("Timed from the first append to the last. Including the update of every incident in the store, a replay of %d records takes %.1f s.", b.o.records, whole),
	})
	return nil
}

func (b *bench) replayOnce(ctx context.Context, d desk) (r replayRun, err error) {
	targets, remove, err := b.cluster.createAll(ctx, "copied", "replayed")
	if err != nil {
		return r, err
	}
	defer remove()
	if _, err := b.copy(ctx, d.topic, targets[0], openTransactional); err != nil {
		return r, err
	}
	var done deadletter.Replay
	if err := d.ask(ctx, &done, "replay", d.topic, "--to", targets[1], "--again", "--force", "--yes"); err != nil {
		return r, err
	}
	r.whole = done.Ended.Sub(done.Began).Round(10 * time.Millisecond)
	if r.copy, err = b.appendRate(ctx, targets[0]); err == nil {
		r.replay, err = b.appendRate(ctx, targets[1])
	}
	return r, err
}

// appendRate is how fast the records of a topic were appended.
func (b *bench) appendRate(ctx context.Context, topic string) (float64, error) {
	a, err := b.cluster.appendsIn(ctx, topic, 0)
	if err == nil && a.records != b.o.records {
		err = fmt.Errorf("%s has %d records, not %d", topic, a.records, b.o.records)
	}
	return float64(a.records) / (time.Duration(max(a.last-a.first, 1)) * time.Millisecond).Seconds(), err
}

// transactionalWriter copies in transactions that hold how far the copy is.
type transactionalWriter struct {
	transactor *kafka.Transactor
	to         string
}

func openTransactional(c *cluster, to string) (writer, error) {
	o := kafka.TransactorOptions{ProducerOptions: kafka.ProducerOptions{Options: c.options()}, ID: to}
	t, err := kafka.NewTransactor(o, zap.NewNop(), nil)
	return transactionalWriter{t, to}, err
}

// write waits for the transaction, which the partitions share.
func (w transactionalWriter) write(ctx context.Context, records []delay.Record) error {
	out := make([]delay.Outgoing, len(records))
	for i := range records {
		r := &records[i]
		out[i] = delay.Outgoing{Topic: w.to, Key: r.Key, Value: r.Value, Headers: r.Headers}
	}
	last := &records[len(records)-1]
	return w.transactor.Transact(ctx, out, kafka.GroupOffsets{
		Group: w.to, Offsets: map[string]map[int32]kafka.Committed{last.Topic: {last.Partition: {Offset: last.Offset + 1}}},
	})
}

func (w transactionalWriter) finish(ctx context.Context) error { return w.transactor.Close(ctx) }

// scanned looks for dead letters without the store, and reads the same log plainly, in
// turns.
func (b *bench) scanned(ctx context.Context) error {
	topics, remove, err := b.cluster.createAll(ctx, "dlq")
	if err != nil {
		return err
	}
	defer remove()
	d, err := b.desk(ctx, topics[0], letters{born: "nowhere", varied: true})
	if err != nil {
		return err
	}
	for _, s := range []struct {
		name string
		into any
		args []string
	}{
		{"dlq list --scan with a filter", new(deadletter.Listing), []string{"list", d.topic, "--scan", "--class", "IllegalStateException"}},
		{"dlq groups --scan", new([]deadletter.Group), []string{"groups", d.topic, "--scan"}},
	} {
		if err := b.scannedBy(ctx, d, s.name, s.into, s.args); err != nil {
			return err
		}
	}
	return nil
}

// scannedBy compares one command.
func (b *bench) scannedBy(ctx context.Context, d desk, name string, into any, args []string) error {
	var ours, plain []float64
	for n := range b.o.cheap() {
		began := time.Now()
		if _, err := b.cluster.scan(ctx, d.topic, func(int32, []delay.Record) error { return nil }); err != nil {
			return err
		}
		plain = append(plain, float64(b.o.records)/time.Since(began).Seconds())
		began = time.Now()
		if err := d.ask(ctx, into, args...); err != nil {
			return err
		}
		ours = append(ours, float64(b.o.records)/time.Since(began).Seconds())
		b.say("%s, %d of %d: %.0f/s, a plain re-read %.0f/s", name, n+1, b.o.cheap(), ours[n], plain[n])
	}
	share := ratio(ours, plain)
	b.report.judge(goalScan, figure{
		Name: name + ": throughput / plain read", Value: share,
		Text: fmt.Sprintf("%.2f (%.0f/s against %.0f/s)", share, median(ours), median(plain)), Runs: ours, Beside: plain,
		Note: "Timed from the command's start to its exit.",
	})
	return nil
}
