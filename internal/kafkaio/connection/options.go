package connection

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/IBM/sarama"
)

// DefaultClientID is the client id when none is given.
const DefaultClientID = "delay-scheduler"

// DefaultMetadataRefresh is the default interval between metadata refreshes.
const DefaultMetadataRefresh = 30 * time.Second

// DefaultMaxDecompressedBatch is the default limit on a batch's decompressed size.
// A limit is needed because brokers check only the compressed size, and some codecs compress zeros ten thousand to one.
const DefaultMaxDecompressedBatch = 256 << 20

// defaultVersion is the protocol version when none is set. It also works with older brokers, because sarama lowers each
// request's version to the highest that the broker supports.
var defaultVersion = sarama.V3_9_0_0

const (
	// DialTimeout is the minimum connect timeout when a request must go to one particular broker, such as a partition's leader.
	DialTimeout = 5 * time.Second
	// RequestTimeout bounds a request that the broker does not delay on purpose.
	RequestTimeout = 10 * time.Second
)

// Dialer opens connections to brokers, as kafka.Dialer does.
type Dialer interface {
	Dial(network, address string) (net.Conn, error)
}

// Options say how to reach a cluster. kafka.Options documents the fields that it shares.
type Options struct {
	Brokers              []string
	ClientID             string
	Version              string
	MetadataRefresh      time.Duration
	Dialer               Dialer
	Security             *Security
	MaxDecompressedBatch int64
	ProduceTimeout       time.Duration
	MaxRequestBytes      int
	ConnectTimeout       time.Duration
	// Client is shared by the components of a process. Default: a client of the component's own.
	Client *Client
	// Background marks a component that delivery does not wait for. It shares a few of the Client's connections with its like, and
	// delays no other component.
	Background bool
}

// Validate reports all invalid options.
func (o Options) Validate() error {
	var errs []error
	if len(o.Brokers) == 0 {
		errs = append(errs, errors.New("no broker address is given: set kafka.brokers (Options.Brokers in Go)"))
	}
	for _, addr := range o.Brokers {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			errs = append(errs, fmt.Errorf("broker address %q is not host:port: check kafka.brokers (Options.Brokers in Go), and put commas between addresses", addr))
		}
	}
	if o.MetadataRefresh < 0 {
		errs = append(errs, fmt.Errorf("metadata refresh %v is negative: check kafka.metadata_refresh", o.MetadataRefresh))
	}
	if o.ConnectTimeout < 0 {
		errs = append(errs, fmt.Errorf("connect timeout %v is negative: check kafka.connect_timeout", o.ConnectTimeout))
	}
	if o.MaxDecompressedBatch < 0 {
		errs = append(errs, fmt.Errorf("decompression limit %d is negative: check kafka.max_decompressed_batch", o.MaxDecompressedBatch))
	}
	if _, err := o.ProtocolVersion(); err != nil {
		errs = append(errs, err)
	}
	if o.Security != nil && o.Security.err != nil {
		errs = append(errs, o.Security.err)
	}
	return errors.Join(errs...)
}

// ProtocolVersion parses Version.
func (o Options) ProtocolVersion() (sarama.KafkaVersion, error) {
	if o.Version == "" {
		return defaultVersion, nil
	}
	text := o.Version
	if strings.Count(text, ".") == 1 {
		text += ".0"
	}
	v, err := sarama.ParseKafkaVersion(text)
	if err != nil {
		return defaultVersion, fmt.Errorf("unknown protocol version %q: check kafka.version", o.Version)
	}
	return v, nil
}

// RefreshInterval returns MetadataRefresh, or its default.
func (o Options) RefreshInterval() time.Duration {
	return cmp.Or(o.MetadataRefresh, DefaultMetadataRefresh)
}

// Config returns a new sarama configuration, which the caller may change. role is appended to the client id.
// The options must be valid.
func (o Options) Config(role string) *sarama.Config {
	c := sarama.NewConfig()
	c.ClientID = cmp.Or(o.ClientID, DefaultClientID) + "-" + role
	// The error can be ignored, because Validate has rejected an unknown version.
	c.Version, _ = o.ProtocolVersion()
	c.MetricRegistry = noMetrics{}

	c.Net.DialTimeout = cmp.Or(o.ConnectTimeout, DefaultConnectTimeout)
	c.Net.ReadTimeout = RequestTimeout
	c.Net.WriteTimeout = RequestTimeout
	if o.Dialer != nil {
		c.Net.Proxy.Enable = true
		c.Net.Proxy.Dialer = o.Dialer
	}
	if o.Security != nil {
		o.Security.apply(c, o.Dialer)
	}

	c.Metadata.AllowAutoTopicCreation = false
	c.Metadata.Full = false
	c.Metadata.RefreshFrequency = o.RefreshInterval()
	c.Metadata.Retry.Max = 3
	c.Metadata.Retry.BackoffFunc = sarama.NewExponentialBackoff(100*time.Millisecond, 2*time.Second)

	// sarama must not commit or skip offsets by itself.
	c.Consumer.Offsets.AutoCommit.Enable = false
	c.Consumer.Offsets.Initial = sarama.OffsetOldest
	return c
}
