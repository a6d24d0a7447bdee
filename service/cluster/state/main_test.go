package state

import (
	"testing"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

func TestMain(m *testing.M) { testleak.Main(testkafka.Suite(m)) }
