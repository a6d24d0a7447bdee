package connection

import (
	"log"
	"strings"
	"sync/atomic"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"
	"go.uber.org/zap"
)

// noMetrics disables sarama's metrics. Those would cost memory for every topic, and a dozen lookups per request.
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
	// These settings are global variables in sarama, so set them before any connection exists.
	sarama.MaxDecompressedBatchSize = DefaultMaxDecompressedBatch // only for formats before Kafka 0.11
	sarama.Logger = log.New(&saramaLog, "", 0)
}

var saramaLog logSink

// logSink passes sarama's log lines to a zap logger. The logger can be replaced at any time, because sarama's log is global and one
// process may start several instances of the service.
type logSink struct{ to atomic.Pointer[zap.Logger] }

// Write implements io.Writer.
func (s *logSink) Write(line []byte) (int, error) {
	if to := s.to.Load(); to != nil {
		to.Debug(strings.TrimSpace(string(line)))
	}
	return len(line), nil
}

// SetLogger sends sarama's log to a logger. It uses debug level, because our clients log the important events
// themselves, with more context.
func SetLogger(to *zap.Logger) { saramaLog.to.Store(to.Named("sarama")) }
