package connection

import (
	"log"
	"strings"
	"sync/atomic"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"
	"go.uber.org/zap"
)

// noMetrics is a registry that keeps nothing: nobody reads what the library counts. It
// would keep four metrics for every topic we write to, two of them with a sample of 1028
// values, and look up a dozen for every request.
type noMetrics struct{}

var _ metrics.Registry = noMetrics{}

func (noMetrics) Each(func(string, any))            {}
func (noMetrics) Get(string) any                    { return nil }
func (noMetrics) GetAll() map[string]map[string]any { return nil }
func (noMetrics) Register(string, any) error        { return nil }
func (noMetrics) RunHealthchecks()                  {}
func (noMetrics) Unregister(string)                 {}
func (noMetrics) UnregisterAll()                    {}
func (noMetrics) GetOrRegister(_ string, metric any) any {
	switch metric.(type) {
	case func() metrics.Meter:
		return metrics.NilMeter{}
	case func() metrics.Histogram:
		return metrics.NilHistogram{}
	case func() metrics.Counter:
		return metrics.NilCounter{}
	}
	return metric
}

func init() {
	// The library has these in package variables only. They are set here, once, before
	// any connection can exist.
	sarama.MaxDecompressedBatchSize = DefaultMaxDecompressedBatch // only for formats before Kafka 0.11
	sarama.Logger = log.New(&saramaLog, "", 0)
}

// saramaLog is where the client library's log goes.
var saramaLog logSink

// logSink can be given another logger while connections use it: a process may
// have more than one app in it, one after the other or at a time.
type logSink struct{ to atomic.Pointer[zap.Logger] }

// Write implements io.Writer.
func (s *logSink) Write(line []byte) (int, error) {
	if to := s.to.Load(); to != nil {
		to.Debug(strings.TrimSpace(string(line)))
	}
	return len(line), nil
}

// SetLogger sends what the client library says to a log, at debug level: whatever of it
// matters we say ourselves, with the topic and partition it is about. The library has
// one logger for the whole process, so the last call decides.
func SetLogger(to *zap.Logger) { saramaLog.to.Store(to.Named("sarama")) }
