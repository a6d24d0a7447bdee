package produce

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
)

// transactorChild is the environment variable that makes the test binary run transactions until it is killed.
// Its value lists the brokers, the source topic and the target topics.
const transactorChild = "KAFKA_TEST_TRANSACTOR"

// A process repeatedly reads the group's offset, writes that number to two topics and advances the offset. It
// is killed at a random point, and the next process uses the same transactional id.
func TestTxnsStayAtomicWhenProcessIsKilled(t *testing.T) {
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		const kills = 4
		topics := transactTopics(t, b, "in", "one", "two")
		for range kills {
			written := startTransactorChild(t, b, topics)
			// A random delay lets the kill hit any step of a transaction.
			written(1+rand.IntN(5), time.Duration(rand.IntN(10_000))*time.Microsecond)
		}
		x := testTransactor(t, b, topics[0], nil)
		next, err := countOnce(t.Context(), x, topics)
		require.NoError(t, err)
		require.GreaterOrEqual(t, next, kills)
		var all []int
		for i := range next {
			all = append(all, i)
		}
		requireVisible(t, b, topics[1], all...)
		requireVisible(t, b, topics[2], all...)
		requireStored(t, b, topics[0], topics[0], int64(next))
	})
}

// startTransactorChild starts the child process. The returned function kills it after a number of
// transactions and a further delay.
func startTransactorChild(t *testing.T, b testkafka.Broker, topics []string) (kill func(after int, and time.Duration)) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), transactorChild+"="+strings.Join(append([]string{strings.Join(b.Addrs(), ",")}, topics...), " "))
	child.Stderr = os.Stderr
	stdout, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	lines := bufio.NewScanner(stdout)
	return func(after int, and time.Duration) {
		t.Helper()
		for range after {
			require.True(t, lines.Scan(), "the process ended by itself")
		}
		<-time.After(and)
		require.NoError(t, child.Process.Kill())
		require.ErrorContains(t, child.Wait(), "signal: killed")
	}
}

// runTransactorChild is the child process's main function. It returns only on an error.
func runTransactorChild(environment string) error {
	args := strings.Fields(environment)
	o := transactorOptions(testkafka.Addrs(strings.Split(args[0], ",")), args[1])
	x, err := NewTransactor(o, zap.NewNop(), nil)
	if err != nil {
		return err
	}
	for {
		next, err := countOnce(context.Background(), x, args[1:])
		if err != nil {
			return err
		}
		fmt.Println(next)
	}
}

// countOnce runs one transaction that writes the group's offset to the targets and advances it. topics are
// the source and then the targets.
func countOnce(ctx context.Context, x *Transactor, topics []string) (next int, err error) {
	// Wait for stable offsets. Taking over the transactional id aborts those that the killed process left pending.
	found, err := awaitStored(ctx, x.opts.Options.Options, topics[0], topics[0], 1)
	if err != nil {
		return 0, err
	}
	i := max(int(found[0].Offset), 0)
	records := []delay.Outgoing{nth(topics[1], i), nth(topics[2], i)}
	return i + 1, x.Transact(ctx, records, upTo(topics[0], topics[0], int64(i+1)))
}
