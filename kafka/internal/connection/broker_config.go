package connection

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/IBM/sarama"
)

const (
	// retentionKey is the brokers' setting of how long, in minutes, they keep the commits of
	// a group that is not there.
	retentionKey = "offsets.retention.minutes"
	// defaultRetention is its default.
	defaultRetention = 7 * 24 * time.Hour
	// maxRetention keeps what is set to "for ever" from overflowing.
	maxRetention = 100 * 365 * 24 * time.Hour
)

// errNotReported says that a broker has no such setting, or does not show it.
var errNotReported = errors.New("the broker does not tell")

// BrokerSetting reads a setting of whichever broker answers first. Only a broker itself
// knows its settings, so each is asked for its own.
func (l *Lookup) BrokerSetting(ctx context.Context, name string) (string, error) {
	m, err := l.Cluster(ctx)
	if err != nil {
		return "", err
	}
	err = errNotReported
	for id, addr := range m.Brokers {
		var values map[string]string
		if values, err = BrokerSettings(ctx, l.config, id, addr, name); err != nil {
			continue // another broker will do
		}
		if value, told := values[name]; told {
			return value, nil
		}
		return "", errNotReported
	}
	return "", err
}

// BrokerSettings reads settings of one broker; one that it does not know is left out.
func BrokerSettings(ctx context.Context, conf *sarama.Config, id int32, addr string, names ...string) (map[string]string, error) {
	req := ConfigRequest(conf)
	req.Resources = []*sarama.ConfigResource{{Type: sarama.BrokerResource, Name: strconv.Itoa(int(id)), ConfigNames: names}}
	conn := Conn{Config: conf, Addr: addr}
	defer conn.Close()
	var resp *sarama.DescribeConfigsResponse
	err := conn.Do(ctx, LookupTimeout, Call((*sarama.Broker).DescribeConfigs, req, &resp))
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

func ConfigRequest(conf *sarama.Config) *sarama.DescribeConfigsRequest {
	req := &sarama.DescribeConfigsRequest{Version: 1}
	if conf.Version.IsAtLeast(sarama.V2_0_0_0) {
		req.Version = 2
	}
	return req
}

// OffsetsRetention is how long the brokers keep commits that nobody renews. Where that cannot be
// read it is taken to be Kafka's default.
func (l *Lookup) OffsetsRetention(ctx context.Context) (time.Duration, error) {
	value, err := l.BrokerSetting(ctx, retentionKey)
	if err != nil {
		return defaultRetention, err
	}
	minutes, err := strconv.Atoi(value)
	if err != nil || minutes <= 0 {
		return defaultRetention, fmt.Errorf("%s is %q", retentionKey, value)
	}
	return min(time.Duration(minutes), maxRetention/time.Minute) * time.Minute, nil
}
