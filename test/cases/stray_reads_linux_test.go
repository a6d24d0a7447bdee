package cases

import (
	"crypto/rand"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/delay"
)

// bytesRead returns what a running process has read from sockets and files.
func (p *process) bytesRead() (n int) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.cmd.Process.Pid))
	require.NoError(p.w.t, err)
	_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	require.NoError(p.w.t, err)
	return n
}

// padded gives records values that do not compress.
func padded(size int, records ...*kgo.Record) []*kgo.Record {
	for _, r := range records {
		r.Value = make([]byte, size)
		_, _ = rand.Read(r.Value)
	}
	return records
}

func TestRestartSearchesOnlyWhatIsNewAfterPartitionsWereAdded(t *testing.T) {
	t.Parallel()
	const timers, records, size = 100, 8000, 4000 // On a shared broker, a start also reads megabytes about other tests' topics.
	s := newTwoPartitionShop(t)
	old := s.place(delay.Murmur2, 1, 0, timers, s.timer("long", time.Hour)) // The topic had one partition.
	s.orders = timers
	set := s.send(old...)
	s.send(padded(size, s.next(1, records, s.cancelOf)...)...)
	s.awaitAge(set, time.Second)
	for round := range 3 {
		s.run(1)
		awaitGroup(t, s.members, 2, timers-round)
		s.send(s.strays(old[round])...)
		awaitGroup(t, s.members, 2, timers-round-1) // The search has reached the end.
		s.awaitAge(time.Now(), 2*time.Second)
		s.send(s.next(0, 1, s.cancelOf)...) // The search alone causes no commit.
		awaitGroup(t, s.members, 2, timers-round-1)
		read := s.members[0].bytesRead()
		s.stopMembers()
		t.Logf("start %d has read %d bytes of %d", round, read, records*size)
		if round > 0 {
			require.Less(t, read, records*size/4)
		}
	}
}

func TestRepairsReadAtMostThreeTimesTheLog(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ timers, every, size int }{{18_000, 22, 1000}, {40_000, 1, 300}} {
		t.Run(fmt.Sprintf("one in %d", tc.every), func(t *testing.T) {
			t.Parallel()
			s := newTwoPartitionShop(t)
			timers := padded(tc.size, s.place(delay.Murmur2, 2, 0, tc.timers, s.timer("", time.Hour))...)
			set := s.send(timers...)
			var paid []*kgo.Record
			for i := range tc.timers / tc.every {
				paid = append(paid, timers[i*7919*tc.every%tc.timers]) // Orders are paid in any order.
			}
			s.run(1)
			awaitGroup(t, s.members, 2, tc.timers)
			s.awaitAge(set, time.Second)
			s.send(s.strays(paid...)...)
			awaitGroup(t, s.members, 2, tc.timers-len(paid))
			read, log := s.members[0].bytesRead(), 0
			for _, r := range s.all("delay") {
				log += len(r.Key) + len(r.Value)
				for _, h := range r.Headers {
					log += len(h.Key) + len(h.Value)
				}
			}
			t.Logf("%d bytes were read of a log of %d", read, log)
			require.LessOrEqual(t, read, 3*log)
		})
	}
}
