package testkafka

import (
	"testing"

	"delay-scheduler/internal/testleak"
)

func TestMain(m *testing.M) { testleak.Main(Suite(m)) }
