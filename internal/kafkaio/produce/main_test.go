package produce

import (
	"fmt"
	"os"
	"testing"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testleak"
)

// atATime is how many tests that call t.Parallel run together. Those tests mostly wait, for example for a
// broker to return. CPU-bound tests run alone, before them.
const atATime = 8

// TestMain also serves as the child process that TestTxnsStayAtomicWhenProcessIsKilled kills.
func TestMain(m *testing.M) {
	if child := os.Getenv(transactorChild); child != "" {
		fmt.Fprintln(os.Stderr, runTransactorChild(child))
		os.Exit(1)
	}
	testkafka.Together(atATime)
	testleak.Main(testkafka.Suite(m))
}
