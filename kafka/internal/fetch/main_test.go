package fetch

import (
	"testing"

	"delay-scheduler/internal/testkafka"
	"delay-scheduler/internal/testleak"
)

func TestMain(m *testing.M) {
	testkafka.Together(8) // The parallel tests mostly wait for brokers.
	testleak.Main(testkafka.Suite(m))
}
