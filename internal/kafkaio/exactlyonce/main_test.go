package exactlyonce

import (
	"testing"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

func TestMain(m *testing.M) {
	testkafka.Together(8) // The tests mostly wait.
	testleak.Main(testkafka.Suite(m))
}
