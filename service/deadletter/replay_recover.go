package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// RepeatError refuses to send dead letters that may have been sent before. It matches ErrRequest.
type RepeatError struct {
	Replay string // the stopped replay that sends them if it is resumed with again set
	Cause  string
}

// Error implements error.
func (e *RepeatError) Error() string {
	return fmt.Sprintf(`%s. Resolve those that have arrived. To send the rest, pass --resume %s --again, or resume with "again": true in the API`, e.Cause, e.Replay)
}

// Is makes errors.Is match ErrRequest.
func (*RepeatError) Is(target error) bool { return target == ErrRequest }

// Recovery is what a journal knows about the checkpoints that a replay should have.
type Recovery struct {
	Crashed  bool          // Kafka may have records that the journal lists as unsent
	Age      time.Duration // the checkpoints of such records are no older than this
	Recorded []Log         // the partitions that are known to have had a checkpoint
	InDoubt  []Log         // as last passed to Reconciled
}

// Kafka's default and minimum of offsets.retention.minutes.
const (
	defaultKeptFor = 7 * 24 * time.Hour
	leastKeptFor   = time.Minute
)

// reconcile reads from Kafka how far a crashed process got with this replay, and marks those records as sent in the journal.
// It covers all topics before any sending. Otherwise an early stop would let another replay send those records again.
// It returns a RepeatError if Kafka no longer tells.
func (j *replayJob) reconcile(ctx context.Context) error {
	j.unrecorded.Store(true)
	all, err := j.shares(ctx) // One that has nothing left to send may still have an intent.
	if err != nil {
		return err
	}
	found := foundCheckpoints{in: map[Log]bool{}, gaps: map[Log]string{}}
	intents := map[Checkpoint]Producer{}
	for _, t := range byTopic(all) {
		producer, checkpoints, err := j.acquire(ctx, t.topic, true)
		if err != nil {
			return fmt.Errorf("read the replay checkpoints of %s: %w", t.topic, err)
		}
		defer closeProducer(ctx, producer)
		found.count += len(checkpoints)
		for _, m := range checkpoints {
			if err := j.recordCheckpoint(ctx, producer, t.log(m), m, &found); err != nil {
				return err
			}
			if m.Replay == j.id && m.Intent != "" {
				intents[m] = producer
			}
		}
	}
	inDoubt, err := j.findInDoubt(ctx, slices.DeleteFunc(all, func(s Share) bool { return s.Waiting == 0 }), found)
	if err != nil {
		return err
	}
	cause := j.lostProgress(inDoubt, found.gaps)
	if cause != "" && len(found.gaps) == 0 {
		cause = cmp.Or(j.snapshot().MayRepeat, cause) // An earlier recovery knew more.
	}
	if err := j.recordReconciled(ctx, cause, inDoubt); err != nil {
		return err
	}
	for m, producer := range intents {
		if err := j.endIntent(ctx, producer, m); err != nil {
			return err
		}
	}
	j.unrecorded.Store(false)
	if cause != "" {
		return &RepeatError{Replay: j.id, Cause: cause}
	}
	return nil
}

// foundCheckpoints says where Kafka has a checkpoint of any replay. An earlier replay's shows that this one has written
// nothing there since.
type foundCheckpoints struct {
	in    map[Log]bool   // the replay's partitions
	count int            // in all partitions of their topics
	gaps  map[Log]string // why the search for an intent's records may have missed some
}

// recordCheckpoint marks as sent what a checkpoint shows. log is nil if the replay has no share of its partition.
func (j *replayJob) recordCheckpoint(ctx context.Context, p Producer, log *Log, m Checkpoint, found *foundCheckpoints) error {
	if log == nil {
		return nil
	}
	found.in[*log] = true
	if m.Replay != j.id {
		return nil
	}
	if m.Intent != "" { // First, because an intent that has outlasted some batches has merged dead letters into theirs.
		gap, err := j.recoverIntent(ctx, p, *log, m)
		if err != nil {
			return err
		}
		if gap != "" {
			found.gaps[*log] = gap
			j.warn([]string{"records may be sent twice, because " + gap})
		}
	}
	return j.retryStore(ctx, func(ctx context.Context) error { return j.journal.Sent(ctx, j.id, *log, m.Below) })
}

// findInDoubt returns the shares of which a crashed process may have sent more than the journal and the checkpoints say.
func (j *replayJob) findInDoubt(ctx context.Context, shares []Share, found foundCheckpoints) (inDoubt []Share, err error) {
	if j.again || !j.hasStore() { // A replay without a store always has Request.Again.
		return nil, nil
	}
	var r Recovery
	err = j.retryStore(ctx, func(ctx context.Context) (err error) {
		r, err = j.journal.Recovery(ctx, j.id)
		return err
	})
	if err != nil {
		return nil, err
	}
	missing := func(s Share) bool { return r.Crashed && !found.in[s.Log] }
	expired := false
	if slices.ContainsFunc(shares, missing) {
		if expired, err = j.mayHaveExpired(ctx, r.Age, found.count > 0); err != nil {
			return nil, err
		}
	}
	for _, s := range shares {
		lost := missing(s) && (expired || slices.Contains(r.Recorded, s.Log))
		lost = lost || found.gaps[s.Log] != ""
		if !lost && !slices.Contains(r.InDoubt, s.Log) {
			continue
		}
		recreated, err := j.cluster.recreated(ctx, s.Log)
		if err != nil {
			return nil, err
		}
		if !recreated { // Otherwise its records are gone, and will be skipped.
			inDoubt = append(inDoubt, s)
		}
	}
	return inDoubt, nil
}

// mayHaveExpired reports whether Kafka may have deleted a checkpoint of the given age. If the brokers do not tell their
// retention, it assumes the default only while they still have other checkpoints.
func (j *replayJob) mayHaveExpired(ctx context.Context, age time.Duration, othersKept bool) (bool, error) {
	age += age / 10 // The hosts' clocks may differ.
	if age < leastKeptFor {
		return false, nil
	}
	keptFor, err := j.keptFor(ctx)
	if err != nil {
		return false, err
	}
	if keptFor == 0 && othersKept {
		keptFor = defaultKeptFor
	}
	return age >= keptFor, nil
}

// keptFor returns how long the brokers keep a checkpoint, or 0 if they do not tell.
func (j *replayJob) keptFor(ctx context.Context) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, j.opts.Patience)
	defer cancel()
	keptFor, err := j.cluster.Outlets.KeptFor(ctx)
	if err != nil {
		return 0, fmt.Errorf("read the brokers' offsets.retention.minutes: %w", brokerError{err})
	}
	return keptFor, nil
}

// lostProgress describes the shares that are in doubt. It returns "" if there are none.
func (j *replayJob) lostProgress(inDoubt []Share, gaps map[Log]string) string {
	if len(inDoubt) == 0 {
		return ""
	}
	where := fmt.Sprintf("%s/%d", inDoubt[0].Log.Topic, inDoubt[0].Log.Partition)
	if len(inDoubt) > 1 {
		where = fmt.Sprintf("%d partitions, such as %s", len(inDoubt), where)
	}
	why := cmp.Or(gaps[inDoubt[0].Log], "the commits may have expired (offsets.retention.minutes) or been deleted")
	return fmt.Sprintf("the process of replay %s died, and Kafka has no record of how far it got in %s: %s, "+
		"so its remaining dead letters may be sent twice", j.id, where, why)
}

func (j *replayJob) recordReconciled(ctx context.Context, mayRepeat string, inDoubt []Share) error {
	var logs []Log
	for _, s := range inDoubt {
		logs = append(logs, s.Log)
	}
	return j.retryStore(ctx, func(ctx context.Context) error { return j.journal.Reconciled(ctx, j.id, j.resumes, mayRepeat, logs) })
}

// checkSameStore fails if Kafka has the committed progress of a replay that this incident store does not know. The
// store cannot tell which records that replay sent, so they could be sent twice.
func (j *replayJob) checkSameStore(ctx context.Context, t topicShares, checkpoints []Checkpoint) error {
	if j.req.Again || j.again {
		return nil
	}
	for _, m := range checkpoints {
		log := t.log(m)
		if log == nil || m.Replay == j.id {
			continue
		}
		var foreign bool
		err := j.retryStore(ctx, func(ctx context.Context) (err error) {
			foreign, err = j.isForeign(ctx, *log, m)
			return err
		})
		if err != nil {
			return err
		}
		var cause string
		switch {
		case foreign:
			cause = fmt.Sprintf("the last replay, %s, was made with another incident store, or this store was recreated, so its records may be sent twice", m.Replay)
		case m.Intent != "":
			cause = fmt.Sprintf("the last replay, %s, was interrupted, and this store lacks what it wrote, so its records may be sent twice", m.Replay)
		default:
			continue
		}
		return errors.Join(&RepeatError{Replay: j.id, Cause: cause}, j.recordReconciled(ctx, cause, nil))
	}
	return nil
}

// isForeign reports whether a checkpoint is of a replay that the store neither has nor has deleted with its incidents.
func (j *replayJob) isForeign(ctx context.Context, log Log, m Checkpoint) (bool, error) {
	if _, err := j.journal.Replay(ctx, m.Replay); !errors.Is(err, ErrUnknown) {
		return false, err
	}
	began, err := time.Parse(replayIDTime, m.Replay[:strings.LastIndexByte(m.Replay, '-')+1])
	pastRetention := j.opts.Retention > 0 && j.opts.Now().Sub(began) > j.opts.Retention
	if err != nil || !pastRetention {
		return true, nil
	}
	first, err := j.journal.Items(ctx, j.id, log, 0, 1)
	return len(first) > 0 && first[0].Position.Offset < m.Below, err
}
