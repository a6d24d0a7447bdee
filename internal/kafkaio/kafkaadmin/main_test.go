package kafkaadmin

import (
	"testing"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

func TestMain(m *testing.M) {
	testkafka.Together(8) // The parallel tests mostly wait for brokers.
	testleak.Main(testkafka.Suite(m))
}
