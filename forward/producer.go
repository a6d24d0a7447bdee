package forward

import (
	"go.uber.org/zap"

	"delay-scheduler/internal/kafkaio"
)

// producerState holds the current Producer, and whether it can be used. Forwarder.mu protects it.
type producerState struct {
	log     *zap.Logger
	current kafkaio.Producer // nil until Forwarder.Use
	err     *kafkaio.Error   // the fatal error, if the producer has failed
	closed  bool             // the forwarder is closed
}

// fail records a fatal producer error, which stops all sending.
func (s *producerState) fail(err *kafkaio.Error) {
	if s.err == nil {
		s.log.Error("fatal producer error", zap.Error(err.Err))
	}
	s.err = err
}

func (s *producerState) usable() bool {
	return s.current != nil && s.err == nil && !s.closed
}

func succeeded(a *kafkaio.Ack) bool { return a.Err == nil && !a.Uncertain }
