package dlqservice

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/service/deadletter"
)

// intent says where and how to recognise the records that a replay is about to write. Its JSON is Checkpoint.Intent.
type intent struct {
	// First and Last bound the records' replay-time. Retries and carried copies of an earlier replay have the same replayed-from.
	First   int64                   `json:"first,omitempty"`
	Last    int64                   `json:"last,omitempty"`
	Targets map[string]intentTarget `json:"targets,omitempty"`

	// An intent that is too long for one commit has only these fields. Its JSON is divided among the groups that partGroup names.
	Parts    int    `json:"parts,omitempty"`
	Checksum uint32 `json:"checksum,omitempty"`
}

type intentTarget struct {
	ID   string          `json:"id"`
	From map[int32]int64 `json:"from"` // the partitions that get records, with their end offsets before that
}

// add extends the intent to a record for a partition.
func (in *intent) add(r *delay.Outgoing, partition int32, ends *kafkaadmin.Ends) {
	at := replayTime(r.Headers)
	if len(in.Targets) == 0 {
		*in = intent{First: at, Last: at, Targets: map[string]intentTarget{}}
	}
	in.First = min(in.First, at)
	in.Last = max(in.Last, at)
	t, ok := in.Targets[r.Topic]
	if !ok {
		t = intentTarget{ID: ends.ID.String(), From: map[int32]int64{}}
		in.Targets[r.Topic] = t
	}
	if _, ok := t.From[partition]; !ok {
		t.From[partition] = ends.Partitions[partition].Offset
	}
}

// forgetReplaced removes a target that was recreated, because its offsets mean nothing any more.
func (in *intent) forgetReplaced(target string, ends *kafkaadmin.Ends) {
	if in.Targets[target].ID != ends.ID.String() {
		delete(in.Targets, target)
	}
}

func replayTime(headers []delay.Header) int64 {
	at, _ := strconv.ParseInt(string(delay.Find(headers, delay.HeaderReplayTime)), 10, 64) // 0 matches no intent.
	return at
}

func (in *intent) encode() []byte {
	text, err := json.Marshal(in)
	if err != nil {
		panic(err) // Every field can be encoded.
	}
	return text
}

// The bounds of checkpointLog.partBytes. The first leaves room for the rest of a checkpoint in Kafka's default of 4096.
const (
	maxPartBytes = 3800
	minPartBytes = 100
)

// checkpointLog writes the checkpoints and intents of one topic, and remembers them.
type checkpointLog struct {
	checkpointReader
	last      map[int32]deadletter.Checkpoint // an intent is here as soon as it may be committed
	partBytes int                             // the longest JSON in one commit
}

func (c *checkpointLog) load(ctx context.Context) ([]deadletter.Checkpoint, error) {
	all, err := c.read(ctx, c.admin.Committed)
	if err != nil {
		return nil, err
	}
	c.last = map[int32]deadletter.Checkpoint{}
	for _, m := range all {
		c.last[m.Partition] = m
	}
	return all, nil
}

// before returns the replay's own checkpoint that m will replace. Without one, it has made no progress.
func (c *checkpointLog) before(m deadletter.Checkpoint) deadletter.Checkpoint {
	if last := c.last[m.Partition]; last.Replay == m.Replay && last.TopicID == m.TopicID {
		return last
	}
	m.Below = 0
	return m
}

// withOpenIntent adds to m the intent of an earlier batch that it does not complete. Without a store, nothing else remembers what that wrote.
func (c *checkpointLog) withOpenIntent(m deadletter.Checkpoint) deadletter.Checkpoint {
	if last := c.before(m); last.Until > m.Below {
		m.Until = last.Until
		m.Intent = last.Intent
	}
	return m
}

func (c *checkpointLog) offsets(partition int32, at int64, text string) map[string]map[int32]connection.Committed {
	return map[string]map[int32]connection.Committed{c.topic: {partition: {Offset: at, Metadata: text}}}
}

func (c *checkpointLog) commit(ctx context.Context, m deadletter.Checkpoint) error {
	err := c.admin.Commit(ctx, c.group, c.offsets(m.Partition, m.Below, m.Text()))
	if err == nil {
		c.last[m.Partition] = m
	}
	return err
}

// commitIntent announces the batch that ends with the checkpoint m.
func (c *checkpointLog) commitIntent(ctx context.Context, m deadletter.Checkpoint, in *intent) error {
	open := c.before(m)
	open.Until = max(open.Until, m.Below)
	for {
		text, err := c.commitParts(ctx, open, in.encode())
		if err == nil {
			open.Intent = string(text)
			c.last[m.Partition] = open
			err = c.commit(ctx, open)
		}
		if !errors.Is(err, kafkaio.ErrMetadataTooLarge) || c.partBytes/2 < minPartBytes {
			return err
		}
		c.partBytes /= 2
	}
}

// commitParts returns a text that fits in the checkpoint: the given one, or one that refers to its parts.
func (c *checkpointLog) commitParts(ctx context.Context, m deadletter.Checkpoint, text []byte) ([]byte, error) {
	if len(text) <= c.partBytes {
		return text, nil
	}
	head := intent{Checksum: crc32.ChecksumIEEE(text)}
	for part := range slices.Chunk(text, c.partBytes) {
		if err := c.admin.Commit(ctx, c.partGroup(head.Parts), c.offsets(m.Partition, m.Below, string(part))); err != nil {
			return nil, err
		}
		head.Parts++
	}
	return head.encode(), nil
}

func (c *checkpointLog) partGroup(n int) string { return c.group + ".intent-" + strconv.Itoa(n) }

var errIntentLost = fmt.Errorf("%w: the commits that name the targets are incomplete", deadletter.ErrUnverifiable)

// intentOf decodes a checkpoint's intent, which is empty if it has none.
func (c *checkpointLog) intentOf(ctx context.Context, m deadletter.Checkpoint) (*intent, error) {
	in := new(intent)
	if m.Intent != "" && json.Unmarshal([]byte(m.Intent), in) != nil {
		return nil, errIntentLost
	}
	if in.Parts == 0 {
		return in, nil
	}
	var text []byte
	for n := range in.Parts {
		stored, err := c.admin.Committed(ctx, c.partGroup(n), c.topic)
		if err != nil {
			return nil, err
		}
		text = append(text, stored[c.topic][m.Partition].Metadata...)
	}
	whole := new(intent)
	if crc32.ChecksumIEEE(text) != in.Checksum || json.Unmarshal(text, whole) != nil {
		return nil, errIntentLost
	}
	return whole, nil
}

// openIntent returns the intent that the batch with the checkpoint m extends.
func (c *checkpointLog) openIntent(ctx context.Context, m deadletter.Checkpoint) (*intent, error) {
	in, err := c.intentOf(ctx, c.before(m))
	if errors.Is(err, errIntentLost) {
		return new(intent), nil // The search has reported that.
	}
	return in, err
}
