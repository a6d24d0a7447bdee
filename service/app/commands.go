package app

import (
	"context"
	"io"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/base/safejson"
	"delay-scheduler/internal/base/wall"
	"delay-scheduler/service/admin"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/deadletter"
	"delay-scheduler/service/dev/measure"
)

// The values of Explanation.Effect.
const (
	EffectReplace = admin.EffectReplace
	EffectCancel  = admin.EffectCancel
	EffectControl = admin.EffectControl
)

var (
	// ErrAddress means that an address is not an HTTP or HTTPS URL.
	ErrAddress = admin.ErrAddress
	// ErrMeasure means that a scheduler with the given configuration would not deliver the benchmark's records.
	ErrMeasure = admin.ErrMeasure
	// ErrNoSource means that no source of the configuration matches a topic.
	ErrNoSource = admin.ErrNoSource
	// ErrNoStage means that no delay or retry topic was found for the given topic.
	ErrNoStage = admin.ErrNoStage
	// ErrPlace means that a string is not a valid topic/partition/offset.
	ErrPlace = admin.ErrPosition
	// ErrTopics means that the requested topics are invalid or do not fit the configuration.
	ErrTopics = admin.ErrTopics
)

// Access returns the minimal ACLs that the scheduler needs, and notes about them. It contacts the cluster only if a source is a
// pattern that no ACL can express, such as *-delay, and then lists the topics that match.
func Access(ctx context.Context, c *config.Config, o AccessOptions) ([]preflight.AccessRule, []string, error) {
	return admin.Access(ctx, c, o.toAdmin())
}

// Check compares a configuration with its cluster and this machine. Anything that cannot be
// read becomes a finding, not an error.
func Check(ctx context.Context, c *config.Config) ([]preflight.Finding, error) {
	return admin.Check(ctx, c)
}

// OpenDesk gives a dlq command access to dead letters: through the incident store, by scanning the dead-letter
// topics, or through a remote DLQ service. It returns ErrAddress if o.Server is not a URL.
func OpenDesk(ctx context.Context, c *config.Config, o DeskOptions, log *zap.Logger) (deadletter.Operations, error) {
	return admin.OpenDLQ(ctx, c, admin.DLQOptions(o), log)
}

// Explain reports what a scheduler with this configuration would do with a record. A negative rec.Offset means that the record is
// not written yet. For a record that cancels others by offset, only ExplainAt checks that it names the right topic id.
func Explain(c *config.Config, rec *delay.Record) (Explanation, error) {
	e, err := admin.Explain(c, rec)
	return toExplanation(e), err
}

// ExplainAt is like Explain, for the record at position, given as topic/partition/offset. If Kafka has deleted that record but it
// had been carried or rescheduled, ExplainAt explains the latest copy.
func ExplainAt(ctx context.Context, c *config.Config, position string) (Explanation, error) {
	e, err := admin.ExplainAt(ctx, c, position)
	return toExplanation(e), err
}

// ReadRecord reads the record at position, given as topic/partition/offset.
func ReadRecord(ctx context.Context, c *config.Config, position string) (*delay.Record, error) {
	return admin.ReadRecord(ctx, c, position)
}

// OwnHealth returns the CheckHealth query for the scheduler that runs on this machine with configuration c.
func OwnHealth(c *config.Config) (HealthQuery, error) {
	q, err := admin.OwnHealth(c)
	return HealthQuery(q), err
}

// CheckHealth queries /readyz of a running process. It returns an error only if the response is missing or unreadable,
// not if the process is unready.
func CheckHealth(ctx context.Context, q HealthQuery) (Health, error) {
	h, err := admin.CheckHealth(ctx, admin.HealthQuery(q))
	return toHealth(h), err
}

// DecisionGroup returns the consumer group whose committed offsets store an operator's decisions about held records.
// The scheduler's own group cannot store them, because Kafka lets only members commit to a group that has members.
func DecisionGroup(c *config.Config) string { return admin.DecisionGroup(c) }

// Held returns the partitions whose records wait for an operator's decision, because they may have been delivered before. It looks
// at the given topics, or at all sources if topics is empty.
func Held(ctx context.Context, c *config.Config, topics []string) ([]HeldPartition, error) {
	held, err := admin.Held(ctx, c, topics)
	return convertAll(held, toHeld), err
}

// Accept stores an operator's decision about held records: drop those due before the cut-off time since (epoch ms), and send the
// others. The scheduler that owns a partition applies the decision within seconds, or at its next start.
func Accept(ctx context.Context, c *config.Config, held []HeldPartition, since int64) error {
	return admin.Accept(ctx, c, convertAll(held, toAdminHeld), admin.Choice{Since: since, Now: wall.Now()})
}

// AwaitAccepted waits until the scheduler has applied the decision of Accept to every partition in held. If ctx ends
// first, it returns the remaining partitions. After each poll, it calls progress with the number of remaining
// partitions.
func AwaitAccepted(ctx context.Context, c *config.Config, held []HeldPartition, progress func(left int)) ([]HeldPartition, error) {
	left, err := admin.AwaitAccepted(ctx, c, convertAll(held, toAdminHeld), progress)
	return convertAll(left, toHeld), err
}

// Leave removes a static member from the group, so that its partitions are reassigned at once instead of
// after group.session_timeout.
func Leave(ctx context.Context, c *config.Config, instance string) error {
	return admin.Leave(ctx, c, instance)
}

// CheckMeasure returns ErrMeasure if a scheduler with this configuration would not deliver the
// benchmark's records.
func CheckMeasure(c *config.Config, topics measure.Topics, delays measure.Delays) error {
	return admin.CheckMeasure(c, topics, delays)
}

// Offsets returns the group's decoded commit for each source partition.
func Offsets(ctx context.Context, c *config.Config, o OffsetsOptions) ([]PartitionOffsets, error) {
	all, err := admin.Offsets(ctx, c, admin.OffsetsOptions(o))
	return convertAll(all, toPartitionOffsets), err
}

// Send writes records to a source. With o.Wait, it waits until they reach their target or dead-letter topic.
func Send(ctx context.Context, c *config.Config, o SendOptions) (SendResult, error) {
	r, err := admin.Send(ctx, c, o.toAdmin())
	return toSendResult(r), err
}

// Stages reports how many records wait in each business topic and its delay, retry and dead-letter topics. It needs no
// running scheduler.
func Stages(ctx context.Context, c *config.Config, o StagesOptions) ([]Stage, error) {
	all, err := admin.Stages(ctx, c, admin.StagesOptions(o))
	return convertAll(all, toStage), err
}

// PlanTopics returns the topics that a business topic needs, and what is wrong with the existing ones.
// It returns ErrTopics if the request or the configuration must be changed.
func PlanTopics(ctx context.Context, c *config.Config, o TopicsOptions) (preflight.TopicPlan, error) {
	return admin.PlanTopics(ctx, c, o.toAdmin())
}

// CreateTopics takes the result of PlanTopics and creates the missing topics. If fix is set, it also corrects the settings of
// existing ones. It calls report for each step. It skips a topic that was created meanwhile, and an optional topic that the
// cluster refuses. Pass a recent plan: its changes are safe only while the topics have the settings that PlanTopics read.
func CreateTopics(ctx context.Context, c *config.Config, plan preflight.TopicPlan, fix bool, report func(string)) error {
	return admin.CreateTopics(ctx, c, plan, fix, report)
}

// Measure runs a benchmark on the configured cluster. With o.Self, it starts a scheduler in this process.
func Measure(ctx, hurry context.Context, c *config.Config, o MeasureOptions, log *zap.Logger) (measure.Result, error) {
	return admin.Measure(ctx, hurry, c, admin.MeasureOptions(o), func(c *config.Config) (admin.Scheduler, error) {
		a, err := (&App{config: c, version: o.Version, log: log, skipPreflight: true}).open()
		if err != nil {
			return admin.Scheduler{}, err
		}
		return admin.Scheduler{Run: a.Run, Metrics: a.registry}, nil
	})
}

// EncodeJSON writes indented JSON that is safe to print on a terminal.
func EncodeJSON(w io.Writer, v any) error { return safejson.Encode(w, v) }

// Escape replaces unprintable characters, except newline and tab, with JSON escapes.
func Escape(text []byte) []byte { return safejson.Escape(text) }
