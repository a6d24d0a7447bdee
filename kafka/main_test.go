package kafka

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"

	"delay-scheduler/internal/testkafka"
)

// atATime is how many of the tests run together that call t.Parallel. Those are the ones
// that mostly wait: for a session to end, a broker to come back, a refresh. What works all
// the time comes before them, alone.
const atATime = 8

// TestMain fails the package when a test leaves a goroutine behind. The metrics
// library of the client has one that nothing can stop. The same program is the process that
// TestKilledTransactorLeavesNothingHalf kills.
func TestMain(m *testing.M) {
	if child := os.Getenv(transactorChild); child != "" {
		fmt.Fprintln(os.Stderr, runTransactorChild(child))
		os.Exit(1)
	}
	testkafka.Together(atATime)
	code := testkafka.Main(m)
	if code == 0 {
		if err := goleak.Find(goleak.IgnoreTopFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick")); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}
