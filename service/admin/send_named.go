package admin

import (
	"context"
	"fmt"
	"slices"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/notation"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// Routing says how SendRouted chooses a partition.
type Routing struct {
	// Partitioner, if set, names the partitioner that chooses the partition. SendRouted then does not search the topic
	// for a pending record.
	Partitioner string
	// Force writes a cancel even if it would cancel a pending record that has the same name but another key.
	Force bool
	// Progress reports how much of the topic has been searched. It may be nil.
	Progress pending.OnRead
}

// route is where to write a record, and what to tell the user about it.
type route struct {
	partition int32   // -1: any
	cancels   []int32 // further partitions with a pending record of this key and name
	ends      []pending.Holder
	warning   string
	doubt     error // set if the topic could not be searched, so that a cancel may miss its record
}

// SendRouted is like Send, but writes a cancel or a named record to the partition of the pending record with the same key
// and name. It searches all partitions for that record, whose producer may have used another partitioner or partition count.
// A cancel or replacement in any other partition would have no effect.
//
// If the search fails, it writes to the key's murmur2 partition, as a Java producer would. For a cancel it then returns the
// result together with an error. o.Warn must be set.
func SendRouted(ctx context.Context, c *config.Config, o SendOptions, how Routing) (SendResult, error) {
	effect := delay.EffectOf(&delay.Record{Key: o.Record.Key, Headers: o.Record.Headers})
	if how.Partitioner == "" && (effect.Name == nil || effect.Copy) {
		return Send(ctx, c, o)
	}
	r, err := findRoute(ctx, c, o, how, effect)
	if err != nil {
		return SendResult{}, err
	}
	// Cancel the records in other partitions before writing the new one. If the command fails in between, an old record and its
	// replacement are then never both pending.
	var cancels []Sent
	for _, partition := range r.cancels {
		cancel := delay.Outgoing{Key: o.Record.Key, Headers: []delay.Header{{Key: []byte(delay.HeaderDelayCancel), Value: effect.Name}}}
		sent, err := Send(ctx, c, SendOptions{Topic: o.Topic, Record: cancel, Count: 1, partition: &partition})
		if err != nil {
			return SendResult{}, fmt.Errorf("cancel the record in %s/%d: %w", o.Topic, partition, err)
		}
		cancels = append(cancels, sent.Records...)
	}
	if r.warning != "" {
		o.Warn(r.warning)
	}
	o.partition = &r.partition
	result, err := Send(ctx, c, o)
	if err != nil {
		return result, err
	}
	if effect.Kind == delay.Cancels {
		result.Written += len(cancels)
		result.Records = append(result.Records, cancels...)
	}
	acked := wall.Now()
	if o.Wait && len(result.Records) > 0 {
		acked = result.Records[0].Written
	}
	for _, h := range r.ends {
		if !h.SafeUntil.IsZero() && acked.After(h.SafeUntil) {
			o.Warn(fmt.Sprintf(`%[1]s was due or nearly due, and may have been sent first: see "scheduler pending show %[1]s"`, h.Position))
		}
	}
	return result, r.doubt
}

func findRoute(ctx context.Context, c *config.Config, o SendOptions, how Routing, effect delay.Effect) (route, error) {
	count, err := partitionCount(ctx, c, o.Topic)
	if err != nil {
		return route{}, err
	}
	home := delay.PartitionerNamed(how.Partitioner).Place(o.Topic, nil).Partition(o.Record.Key, count)
	if how.Partitioner != "" || count == 1 {
		return route{partition: home}, nil
	}
	service, err := pending.New(c, pending.Options{})
	if err != nil {
		return route{}, err
	}
	defer service.Close()
	holders, err := service.Holders(ctx, o.Topic, o.Record.Key, effect.Name, how.Progress)
	switch {
	case ctx.Err() != nil:
		return route{}, context.Cause(ctx)
	case err != nil:
		return blindRoute(home, effect, fmt.Errorf("%w; repeat the command as a user who can read the topic", err)), nil
	}
	return chooseRoute(holders, home, effect, how.Force)
}

func partitionCount(ctx context.Context, c *config.Config, topic string) (int32, error) {
	admin, err := setup.Admin(c)
	if err != nil {
		return 0, err
	}
	defer admin.Close()
	states, err := admin.DescribeTopics(ctx, topic)
	if err != nil {
		return 0, err
	}
	state := states[topic]
	if state.Err == nil && len(state.Partitions) == 0 {
		state.Err = connection.ErrUnknownTopic
	}
	if state.Err != nil {
		return 0, fmt.Errorf("topic %s: %w", topic, state.Err)
	}
	return int32(len(state.Partitions)), nil
}

// chooseRoute chooses the partition for a cancel or a named record, given the pending records h that have its name. It
// prefers home, the key's murmur2 partition, because later cancels from most producers go there.
func chooseRoute(h *pending.Holders, home int32, effect delay.Effect, force bool) (route, error) {
	inHome := func(h pending.Holder) bool { return h.Position.Partition == home }
	r := route{partition: home, ends: h.Own}
	if len(h.Own) > 0 && !slices.ContainsFunc(h.Own, inHome) {
		r.partition = h.Own[0].Position.Partition
	}
	for _, own := range h.Own {
		if p := own.Position.Partition; p != r.partition {
			r.cancels = append(r.cancels, p)
		}
	}
	other := slices.IndexFunc(h.Others, inHome)
	switch {
	case len(h.Own) > 0:
	case other >= 0 && effect.Kind == delay.Replaces:
		r.warning = fmt.Sprintf("with names: partition, this replaces %s, which has the same name but another key", h.Others[other].Position)
	case other >= 0 && !force:
		return r, fmt.Errorf("the name \"%s\" belongs to %s, which has another key. Nothing was written: check --key, "+
			"or pass --force to write to the key's murmur2 partition anyway",
			notation.FormatKey(effect.Name), h.Others[other].Position)
	case !h.Hidden.IsZero():
		return blindRoute(home, effect, fmt.Errorf("an open transaction hides the records from %s on; try again when it has ended", h.Hidden)), nil
	case other < 0 && effect.Kind == delay.Cancels:
		r.warning = fmt.Sprintf("no record with this key and the name \"%s\" is pending: it was sent or cancelled, or has another key or name", notation.FormatKey(effect.Name))
	}
	return r, nil
}

// blindRoute returns the route to use if the topic could not be searched: the key's murmur2 partition. A cancel gets an
// error, because it may miss its record. A named record gets only a warning, because it is delivered from any partition.
func blindRoute(home int32, effect delay.Effect, why error) route {
	const fix = "or pass --partitioner if you know the record's partitioner and no partitions were added since"
	if effect.Kind == delay.Cancels {
		return route{partition: home, doubt: fmt.Errorf("the cancel is written to the key's murmur2 partition, but its record may be in another: %w, %s", why, fix)}
	}
	return route{partition: home, warning: fmt.Sprintf("this replaces a pending record only if that is in the key's murmur2 partition: %v, %s", why, fix)}
}
