package connection

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/IBM/sarama"
)

const (
	retentionKey     = "offsets.retention.minutes"
	defaultRetention = 7 * 24 * time.Hour
	// maxRetention caps offsets.retention.minutes, so that a huge value does not overflow a time.Duration.
	maxRetention = 100 * 365 * 24 * time.Hour
)

var errNotReported = errors.New("the broker does not report this setting")

// BrokerSetting reads a setting from the first broker that responds.
func (h *Handle) BrokerSetting(ctx context.Context, name string) (string, error) {
	m, err := h.Cluster(ctx)
	if err != nil {
		return "", err
	}
	err = errNotReported
	for id, addr := range m.Brokers {
		var values map[string]string
		if values, err = h.BrokerSettings(ctx, id, addr, name); err != nil {
			continue
		}
		if value, told := values[name]; told {
			return value, nil
		}
		return "", errNotReported
	}
	return "", err
}

// BrokerSettings reads settings of one broker and omits unknown ones.
func (h *Handle) BrokerSettings(ctx context.Context, id int32, addr string, names ...string) (map[string]string, error) {
	req := ConfigRequest(h.Config)
	req.Resources = []*sarama.ConfigResource{{Type: sarama.BrokerResource, Name: strconv.Itoa(int(id)), ConfigNames: names}}
	var resp *sarama.DescribeConfigsResponse
	err := h.Optional(ctx, "DescribeConfigs", func() error {
		return h.Do(ctx, addr, LookupTimeout, Call((*sarama.Broker).DescribeConfigs, req, &resp))
	})
	switch {
	case err == nil && len(resp.Resources) != 1:
		err = sarama.ErrIncompleteResponse
	case err == nil:
		err = ResourceError(resp.Resources[0])
	}
	if err != nil {
		return nil, err
	}
	values := make(map[string]string, len(names))
	for _, c := range resp.Resources[0].Configs {
		values[c.Name] = c.Value
	}
	return values, nil
}

// TopicSettings sends a DescribeConfigs request for topics to any broker. It may return ErrUnsupported.
func (h *Handle) TopicSettings(ctx context.Context, req *sarama.DescribeConfigsRequest) (resp *sarama.DescribeConfigsResponse, err error) {
	notImplemented := func(r *sarama.ResourceResponse) bool {
		code := sarama.KError(r.ErrorCode)
		return code == sarama.ErrUnsupportedVersion || code == sarama.ErrInvalidRequest
	}
	err = h.Optional(ctx, "DescribeConfigs", func() (err error) {
		resp, err = Ask(ctx, h, (*sarama.Broker).DescribeConfigs, req)
		if err != nil {
			return Unreachable(err)
		}
		if slices.ContainsFunc(resp.Resources, notImplemented) {
			return sarama.ErrUnsupportedVersion
		}
		return nil
	})
	return resp, err
}

// ConfigRequest returns an empty DescribeConfigs request.
func ConfigRequest(conf *sarama.Config) *sarama.DescribeConfigsRequest {
	req := &sarama.DescribeConfigsRequest{Version: 1}
	if conf.Version.IsAtLeast(sarama.V2_0_0_0) {
		req.Version = 2
	}
	return req
}

// OffsetsRetention returns how long brokers keep committed offsets. On failure it returns Kafka's default along with the error.
func (h *Handle) OffsetsRetention(ctx context.Context) (time.Duration, error) {
	value, err := h.BrokerSetting(ctx, retentionKey)
	if err != nil {
		return defaultRetention, err
	}
	minutes, err := strconv.Atoi(value)
	if err != nil || minutes <= 0 {
		return defaultRetention, fmt.Errorf("%s is %q", retentionKey, value)
	}
	return min(time.Duration(minutes), maxRetention/time.Minute) * time.Minute, nil
}
