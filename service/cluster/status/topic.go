package status

import (
	"context"
	"errors"
	"fmt"

	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/kafkaio/produce"
	"delay-scheduler/service/cluster/preflight"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/cluster/topicadmin"
)

// refusal marks an error that lasts until an operator acts, such as a missing ACL.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// explain adds the fix to an error from reading or writing the status topic.
func explain(topic string, err error) error {
	switch {
	case err == nil, errors.As(err, new(refusal)):
		return err
	case connection.IsForbidden(err):
		return refusal{fmt.Errorf("access to the status topic %s is denied; grant Read and Write on it, and Create if it does not exist (scheduler topics acls prints the commands)", topic)}
	case errors.Is(err, connection.ErrUnknownTopic):
		return fmt.Errorf("the status topic %s does not exist; create it (scheduler topics create)", topic)
	}
	return fmt.Errorf("the status topic %s is unavailable: %w", topic, err)
}

// topicWriter appends to partition 0 of the status topic, and creates the topic if it is missing.
type topicWriter struct {
	config *config.Config
	log    *zap.Logger
	open   *produce.Writer
}

func (t *topicWriter) append(ctx context.Context, key, value []byte) error {
	err := t.connect(ctx)
	if err == nil {
		err = t.open.WriteTo(ctx, 0, delay.Outgoing{Key: key, Value: value})
	}
	if err == nil {
		select {
		case result := <-t.open.Results():
			err = result.Err
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
	}
	if err != nil {
		t.close() // Closing discards the unsent report, which could otherwise arrive late and look current.
	}
	return explain(t.config.StatusTopic(), err)
}

func (t *topicWriter) connect(ctx context.Context) (err error) {
	if t.open != nil {
		return nil
	}
	cluster := setup.Cluster(t.config, zap.NewNop())
	name := t.config.StatusTopic()
	if t.open, err = produce.NewWriter(ctx, cluster, name, MaxReport); !errors.Is(err, connection.ErrUnknownTopic) {
		return err
	}
	if err := t.create(ctx); err != nil {
		return err
	}
	t.open, err = produce.NewWriter(ctx, cluster, name, MaxReport)
	return err
}

func (t *topicWriter) create(ctx context.Context) error {
	name := t.config.StatusTopic()
	if !t.config.Group.CreateTopics {
		return refusal{fmt.Errorf("the status topic %s does not exist, and group.create_topics is false; create it (scheduler topics create)", name)}
	}
	admin, err := setup.Admin(t.config)
	if err != nil {
		return err
	}
	defer admin.Close()
	cluster, err := admin.Cluster(ctx)
	if err != nil {
		return err
	}
	err = topicadmin.Ensure(ctx, admin, preflight.PlanStatusTopic(name, len(cluster.Brokers), nil), t.log)
	if kafkaadmin.Refused(err) {
		return refusal{fmt.Errorf("%w; create the status topic (scheduler topics create), grant Create on it, or choose another status.topic", err)}
	}
	return err
}

func (t *topicWriter) close() {
	if t.open != nil {
		t.open.Close()
		t.open = nil
	}
}
