package exactlyonce

import (
	"testing"

	"delay-scheduler/internal/testkafka"
	"delay-scheduler/internal/testleak"
)

func TestMain(m *testing.M) {
	testkafka.Together(8) // The tests mostly wait.
	testleak.Main(testkafka.Suite(m))
}
