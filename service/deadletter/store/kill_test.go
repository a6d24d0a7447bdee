package store

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/service/deadletter"
)

// adderChild is the environment variable that makes the test binary add incidents until it is killed. Its
// value is the store's address.
const adderChild = "STORE_TEST_ADDER"

// A child process adds every offset of two partitions, and is killed at a random point.
func TestKilledWriterLosesAndDuplicatesNoIncident(t *testing.T) {
	each(t, func(t *testing.T, d testDB) {
		for range 5 {
			written := startAdderChild(t, d.url)
			// Wait a random time, so that the kill can hit any point of a transaction.
			written(1+rand.IntN(4), time.Duration(rand.IntN(30_000))*time.Microsecond)
		}
		s := d.open(t)
		requireRight(t, s)
		for partition := range int32(2) {
			log := logOf("orders-dlq", partition)
			next, err := s.Next(t.Context(), log)
			require.NoError(t, err)
			require.Positive(t, next)
			var n, last int64
			require.NoError(t, s.db.QueryRowContext(t.Context(), "select count(*), max(off) from incident i join log l on l.id = i.log where l.partition = $1", partition).Scan(&n, &last))
			require.Equal(t, next, n)
			require.Equal(t, next-1, last)
		}
	})
}

// startAdderChild starts a process that adds incidents. The returned function kills it after the given number
// of pages and a further delay.
func startAdderChild(t *testing.T, url string) (kill func(after int, and time.Duration)) {
	t.Helper()
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), adderChild+"="+url)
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

// runAdderChild is the body of the child process. It returns only on an error.
func runAdderChild(url string) error {
	ctx := context.Background()
	s, err := Open(ctx, Options{URL: url}, zap.NewNop())
	if err != nil {
		return err
	}
	for {
		var pages []deadletter.Page
		for partition := range int32(2) {
			p := deadletter.Page{Log: logOf("orders-dlq", partition)}
			if p.From, err = s.Next(ctx, p.Log); err != nil {
				return err
			}
			p.Next = max(p.From, 0) + 100
			for at := max(p.From, 0); at < p.Next; at++ {
				p.Incidents = append(p.Incidents, died("orders-dlq", at, func(i *deadletter.Incident) { i.Position.Partition = partition }))
			}
			pages = append(pages, p)
		}
		if _, err := s.Add(ctx, pages); err != nil {
			return err
		}
		fmt.Println(pages[0].Next)
	}
}
