package testkafka

import (
	"fmt"
	"maps"
	"os"
	"regexp"
)

// DefaultVersion is the Apache Kafka version that tests run on, unless the environment variable KAFKA_VERSION is set.
const DefaultVersion = "4.4.0"

// The environment variables that configure a test run.
const (
	// EnvVersion names the variable that selects the version of Apache Kafka to start.
	EnvVersion = "KAFKA_VERSION"
	// EnvBrokers names the variable with the addresses of a running broker for Shared to use: host:port[,host:port].
	EnvBrokers = "TEST_KAFKA_BROKERS"
	// EnvBrokersVersion names the variable with the Kafka version of the broker in EnvBrokers.
	EnvBrokersVersion = "TEST_KAFKA_VERSION"
	// EnvRequiredVersion names the variable with the only version of Apache Kafka that tests accept. If it is set, a test
	// that gets another version or no broker fails, and is not skipped.
	EnvRequiredVersion = "TEST_KAFKA_REQUIRED_VERSION"
	// EnvOnlyReal names a variable that, if set, skips the tests on the embedded broker. Use it when testing another Kafka version.
	EnvOnlyReal = "TEST_KAFKA_ONLY_REAL"
	// EnvOnlyShared names a variable that, if set, skips the tests that start an Apache Kafka of their own.
	EnvOnlyShared = "TEST_KAFKA_ONLY_SHARED"
	// EnvUnproven names a file that gets a line for each test that was skipped for lack of a server.
	EnvUnproven = "TEST_UNPROVEN"
)

// Version returns the version of Apache Kafka that tests start: $KAFKA_VERSION, or else DefaultVersion.
func Version() string {
	if v := os.Getenv(EnvVersion); v != "" {
		return v
	}
	return DefaultVersion
}

// defaultHeap is the heap of a test's broker in MB, with some margin.
const defaultHeap = 384

// Option configures the broker of Start, Launch or Each.
type Option func(*settings)

type settings struct {
	version    string
	brokers    int
	heap       int // MB
	proxied    bool
	direct     int32 // nodes below this id have no proxy
	optimized  bool
	properties map[string]string
	secured    bool // set by the options in security.go
	acls       bool
	listeners  map[string]Listener // client listeners, by name
	users      map[string]string   // password by name
	jwksURL    string              // set by WithIssuer

	krb5Config, kerberosLogin string // set by WithKDC
}

// WithBrokers starts n nodes, 1 to 3. Their ids are 0 to n-1.
func WithBrokers(n int) Option { return func(s *settings) { s.brokers = n } }

// WithProperty sets a server property on every node. With Each, the embedded broker also gets the property, but may not support
// it.
//
// A node has three listeners. CLIENT is for tests. INTERNAL and CONTROLLER are for the cluster itself and for
// admin helpers such as CreateTopic. WithTLS, WithSASL and WithACLs affect only CLIENT.
func WithProperty(key, value string) Option {
	return func(s *settings) { s.properties[key] = value }
}

// WithProxy puts a Proxy in front of every node and advertises it to clients. Traffic between the nodes bypasses
// it.
func WithProxy() Option { return func(s *settings) { s.proxied = true } }

// WithProxyFrom is like WithProxy, but clients reach the nodes with a lower id directly.
func WithProxyFrom(node int32) Option {
	return func(s *settings) {
		s.proxied = true
		s.direct = node
	}
}

// WithVersion selects the version of Apache Kafka to start, overriding KAFKA_VERSION. A version before 3.3 runs with
// ZooKeeper, as one node without security that cannot be restarted.
func WithVersion(version string) Option { return func(s *settings) { s.version = version } }

// WithHeap sets each node's JVM heap, in MB.
func WithHeap(megabytes int) Option { return func(s *settings) { s.heap = megabytes } }

// WithOptimizer enables the JVM's optimizing compiler. Without it a node starts in half the CPU time but serves
// more slowly, which suits short tests and not benchmarks.
func WithOptimizer() Option { return func(s *settings) { s.optimized = true } }

var versionPattern = regexp.MustCompile(`^\d+\.\d+\.\d+$`)

func newSettings(opts []Option) (settings, error) {
	s := settings{
		version: Version(), brokers: 1, heap: defaultHeap, properties: make(map[string]string), listeners: make(map[string]Listener), users: make(map[string]string),
	}
	for _, opt := range opts {
		opt(&s)
	}
	s.properties = maps.Clone(s.properties)
	if !versionPattern.MatchString(s.version) {
		return s, fmt.Errorf("%s is %q, want a release of Apache Kafka like %s", EnvVersion, s.version, DefaultVersion)
	}
	if s.brokers < 1 || s.brokers > 3 {
		return s, fmt.Errorf("start %d brokers: want 1 to 3", s.brokers)
	}
	if usesZooKeeper(s.version) && (s.brokers > 1 || s.secured) {
		return s, fmt.Errorf("start Kafka %s with ZooKeeper: want one broker without security, or version 3.3 or later", s.version)
	}
	return s, nil
}
