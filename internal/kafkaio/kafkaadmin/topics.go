package kafkaadmin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/IBM/sarama"

	"delay-scheduler/internal/base/acl"
	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/progresslog"
	"delay-scheduler/internal/offset"
)

// ErrTopicExists means that a topic of that name already exists.
var ErrTopicExists = errors.New("the topic already exists")

// ErrConfigRefused means that the cluster does not allow a setting of a topic, or its value.
var ErrConfigRefused = errors.New("a setting is refused")

const metadataLimit = "offset.metadata.max.bytes"

// TopicInfo is one topic of a cluster.
type TopicInfo struct {
	Name       string
	ID         offset.TopicID // zero on brokers without topic ids
	Partitions int
	Internal   bool
	Err        error // the topic exists but cannot be described
}

// Topics lists all topics, sorted by name.
func (a *Admin) Topics(ctx context.Context) ([]TopicInfo, error) {
	m, err := a.handle.Metadata(ctx)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	infos := make([]TopicInfo, 0, len(m.Topics))
	for _, name := range slices.Sorted(maps.Keys(m.Topics)) {
		t := m.Topics[name]
		infos = append(infos, TopicInfo{Name: name, ID: t.ID, Partitions: len(t.Partitions), Internal: t.Internal, Err: t.Err})
	}
	return infos, nil
}

// newTopicWait is how long a new topic may take to get its leaders. A busy cluster needs more than a few seconds.
const newTopicWait = 30 * time.Second

// CreateTopic creates a topic and waits up to 30 s until it can be used. A replication of -1 is the broker's default. It
// returns ErrTopicExists if the topic exists already.
func (a *Admin) CreateTopic(ctx context.Context, name string, partitions int32, replication int16, configs map[string]string) error {
	err := a.createTopic(ctx, name, partitions, replication, configs, false)
	if err == nil {
		err = a.awaitLeaders(ctx, name)
	}
	if err != nil {
		return fmt.Errorf("create topic %s: %w", name, err)
	}
	return nil
}

// awaitLeaders waits for the brokers, which learn of a new topic later than the controller.
func (a *Admin) awaitLeaders(ctx context.Context, name string) error {
	err := connection.RetryUntil(ctx, time.Now().Add(newTopicWait), func() error {
		_, err := a.boundsOnce(ctx, name)
		if errors.Is(err, connection.ErrUnknownTopic) {
			return connection.NotYet(errors.New("the brokers do not list it yet"))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the topic was created, but is not ready: %w", err)
	}
	return nil
}

// ValidateTopic returns the error that CreateTopic would return, and creates nothing.
func (a *Admin) ValidateTopic(ctx context.Context, name string, partitions int32, replication int16, configs map[string]string) error {
	if err := a.createTopic(ctx, name, partitions, replication, configs, true); err != nil {
		return fmt.Errorf("validate new topic %s: %w", name, err)
	}
	return nil
}

func (a *Admin) createTopic(ctx context.Context, name string, partitions int32, replication int16, configs map[string]string, validateOnly bool) error {
	return a.handle.OptionalChange(ctx, "CreateTopics", validateOnly, func(validateOnly bool) error {
		return a.sendCreate(ctx, name, partitions, replication, configs, validateOnly)
	})
}

func (a *Admin) sendCreate(ctx context.Context, name string, partitions int32, replication int16, configs map[string]string, validateOnly bool) error {
	detail := &sarama.TopicDetail{NumPartitions: partitions, ReplicationFactor: replication, ConfigEntries: map[string]*string{}}
	for k, v := range configs {
		detail.ConfigEntries[k] = &v
	}
	req := sarama.NewCreateTopicsRequest(a.handle.Config.Version, map[string]*sarama.TopicDetail{name: detail}, connection.RequestTimeout, validateOnly)
	var resp *sarama.CreateTopicsResponse
	return a.atController(ctx, connection.Call((*sarama.Broker).CreateTopics, req, &resp), func() error {
		result := resp.TopicErrors[name]
		switch {
		case result == nil:
			return sarama.ErrIncompleteResponse
		case errors.Is(result.Err, sarama.ErrTopicAlreadyExists):
			return ErrTopicExists
		case result.Err != sarama.ErrNoError:
			return markRefused(connection.Needs(result, acl.Create, acl.Topic, name))
		}
		return nil
	})
}

func markRefused(err error) error {
	if errors.Is(err, sarama.ErrPolicyViolation) || errors.Is(err, sarama.ErrInvalidConfig) {
		return fmt.Errorf("%w: %w", ErrConfigRefused, err)
	}
	return err
}

// DeleteTopic deletes a topic. The error is ErrUnknownTopic if there is none.
func (a *Admin) DeleteTopic(ctx context.Context, name string) error {
	req := sarama.NewDeleteTopicsRequest(a.handle.Config.Version, []string{name}, connection.RequestTimeout)
	var resp *sarama.DeleteTopicsResponse
	err := a.atController(ctx, connection.Call((*sarama.Broker).DeleteTopics, req, &resp), func() error {
		code, ok := resp.TopicErrorCodes[name]
		switch {
		case !ok:
			return sarama.ErrIncompleteResponse
		case errors.Is(code, sarama.ErrUnknownTopicOrPartition):
			return connection.ErrUnknownTopic
		}
		return connection.CodeError(code)
	})
	if err != nil {
		return fmt.Errorf("delete topic %s: %w", name, err)
	}
	return nil
}

// ConfigValue is one setting of a topic.
type ConfigValue struct {
	Value string
	// Own is true if the topic overrides the broker's default.
	Own bool
}

// TopicConfigs returns all settings of the topics, or ErrUnknownTopic if one is missing. It may return ErrForbidden or
// ErrUnsupported.
func (a *Admin) TopicConfigs(ctx context.Context, topics ...string) (map[string]map[string]ConfigValue, error) {
	all, why := a.AllTopicConfigs(ctx, topics...)
	for _, name := range topics {
		if why[name] != nil {
			return nil, why[name]
		}
	}
	return all, nil
}

// configsPerRequest keeps a DescribeConfigs response below about 1 MB.
const configsPerRequest = 250

// AllTopicConfigs is like TopicConfigs, but returns the error of each topic whose settings cannot be read, and the others' settings.
func (a *Admin) AllTopicConfigs(ctx context.Context, topics ...string) (all map[string]map[string]ConfigValue, why map[string]error) {
	all = map[string]map[string]ConfigValue{}
	why = map[string]error{}
	for chunk := range slices.Chunk(topics, configsPerRequest) {
		req := connection.ConfigRequest(a.handle.Config)
		for _, name := range chunk {
			req.Resources = append(req.Resources, &sarama.ConfigResource{Type: sarama.TopicResource, Name: name})
		}
		resp, err := a.handle.TopicSettings(ctx, req)
		if err != nil {
			for _, name := range chunk {
				why[name] = fmt.Errorf("describe topics: %w", err)
			}
			continue
		}
		for _, r := range resp.Resources {
			if err := connection.ResourceError(r); err != nil {
				why[r.Name] = fmt.Errorf("describe topic %s: %w", r.Name, err)
				continue
			}
			all[r.Name] = make(map[string]ConfigValue, len(r.Configs))
			for _, c := range r.Configs {
				all[r.Name][c.Name] = ConfigValue{Value: c.Value, Own: c.Source == sarama.SourceTopic}
			}
		}
	}
	return all, why
}

// MetadataLimit returns the brokers' offset.metadata.max.bytes.
func (a *Admin) MetadataLimit(ctx context.Context) (limit int, err error) {
	value, err := a.handle.BrokerSetting(ctx, metadataLimit)
	if err == nil {
		limit, err = strconv.Atoi(value)
	}
	if err != nil {
		return 0, fmt.Errorf("read the brokers' %s: %w", metadataLimit, err)
	}
	return limit, nil
}

// AlterTopic changes settings of a topic and leaves the others as they are.
func (a *Admin) AlterTopic(ctx context.Context, name string, configs map[string]string) error {
	return a.alterTopic(ctx, name, configs, false)
}

// ValidateAlter returns the error that AlterTopic would return, and changes nothing.
func (a *Admin) ValidateAlter(ctx context.Context, name string, configs map[string]string) error {
	return a.alterTopic(ctx, name, configs, true)
}

func (a *Admin) alterTopic(ctx context.Context, name string, configs map[string]string, validateOnly bool) error {
	err := a.handle.OptionalChange(ctx, "IncrementalAlterConfigs", validateOnly, func(validateOnly bool) error {
		return a.sendAlter(ctx, name, configs, validateOnly)
	})
	if err != nil {
		return fmt.Errorf("change the settings of topic %s: %w", name, err)
	}
	return nil
}

func (a *Admin) sendAlter(ctx context.Context, name string, configs map[string]string, validateOnly bool) error {
	entries := make(map[string]sarama.IncrementalAlterConfigsEntry, len(configs))
	for k, v := range configs {
		entries[k] = sarama.IncrementalAlterConfigsEntry{Operation: sarama.IncrementalAlterConfigsOperationSet, Value: &v}
	}
	req := &sarama.IncrementalAlterConfigsRequest{ValidateOnly: validateOnly, Resources: []*sarama.IncrementalAlterConfigsResource{
		{Type: sarama.TopicResource, Name: name, ConfigEntries: entries},
	}}
	var resp *sarama.IncrementalAlterConfigsResponse
	return a.atController(ctx, connection.Call((*sarama.Broker).IncrementalAlterConfigs, req, &resp), func() error {
		if len(resp.Resources) != 1 {
			return sarama.ErrIncompleteResponse
		}
		r := resp.Resources[0]
		if err := connection.WrapForbidden(connection.CodeError(sarama.KError(r.ErrorCode))); err != nil {
			return markRefused(fmt.Errorf("%w: %s", err, r.ErrorMsg))
		}
		return nil
	})
}

// Refused reports whether an error of a progresslog.Log or of Admin.CreateTopic is permanent: unlike an outage,
// it lasts until an operator acts.
func Refused(err error) bool { return progresslog.Refused(err) || errors.Is(err, ErrConfigRefused) }
