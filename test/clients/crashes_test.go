//go:build clients

package clients

import (
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/kafkaio/connection"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
)

func TestF95RecordThatKillsItsConsumerIsDeadLettered(t *testing.T) {
	broker := starterBroker(t)
	program := testproc.Program(t, "test/clients/testdata/mortal")
	for _, c := range []struct{ name, options, logged string }{
		{"go", `{"MaxCrashes": 2}`, `"partition":0,"offset":5,"crashes":1`},
		{"go with workers and transactions", `{"MaxCrashes": 2, "Workers": 4, "ExactlyOnce": true}`, `"partition":0,"offset":5,"crashes":1`},
		{"python", `{"max_crashes": 2}`, "/0/5 (1 of 2)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorkers(t, broker, "crash"+strings.ToLower(rand.Text()[:10]))
			w.CreateTopic(w.topic+"-dlq", 1, nil)
			var output string
			// survives runs a consumer until it dies, or has committed that many records.
			survives := func(records int64) bool {
				args := []string{w.Addrs()[0], w.topic, w.billing, c.options}
				cmd := exec.Command(program, args...)
				if c.name == "python" {
					cmd = python(t, append([]string{"testdata/mortal.py"}, args...)...)
				}
				cmd.Env = append(cmd.Env, "FATAL_KEY=5")
				p := testproc.Run(t, cmd)
				require.Eventually(t, func() bool { return !p.Running() || w.committed(t, w.billing) == records }, patience, 100*time.Millisecond)
				survived := p.Running()
				if survived {
					require.NoError(t, p.Stop(syscall.SIGTERM, patience))
				} else {
					require.ErrorContains(t, p.Wait(), "killed")
				}
				output += p.Output()
				w.requireNoSchedulerGroup(t)
				return survived
			}

			for i := range 2 {
				w.produceNumbered(t, i, i+1)
				require.True(t, survives(int64(i+1)))
			}
			w.produceNumbered(t, 2, 40)
			crashes := 0
			for !survives(40) {
				crashes++
				require.Less(t, crashes, 10)
			}
			t.Logf("%d crashes", crashes)
			// Fewer would mean that the clean stops were counted. A stalled machine can add some.
			require.GreaterOrEqual(t, crashes, 4)
			require.Contains(t, output, c.logged)
			for i := range 40 {
				require.Equal(t, i != 5, strings.Contains(output, fmt.Sprintf("handled %d.", i)), i)
			}
			dead := testkafka.ReadAll(t, w, w.topic+"-dlq", 1, patience)
			require.Len(t, dead, 1)
			require.Equal(t, "5", text(dead[0].Key))
			require.Equal(t, "NON_RETRYABLE", text(value(dead[0], "dlq-reason")))
			require.Equal(t, "crash: the consumer crashed 2 times while it handled only this record", text(value(dead[0], "dlq-detail")))
		})
	}
}

func TestNonceThatLooksLikeACrashMarkBlamesNoRecord(t *testing.T) {
	const nonce uint64 = 0xc7a5_bc00_0005_1234 // as a mark: 15 crashes at offset 5
	w := newWorkers(t, starterBroker(t), "nonce"+strings.ToLower(rand.Text()[:10]))
	w.CreateTopic(w.topic+"-dlq", 1, nil)
	handle := func(from, to int, env ...string) string {
		w.produceNumbered(t, from, to)
		cmd := exec.Command(testproc.Program(t, "test/clients/testdata/mortal"), w.Addrs()[0], w.topic, w.billing, `{"MaxCrashes": 2}`)
		cmd.Env = env
		p := testproc.Run(t, cmd)
		require.Eventually(t, func() bool { return w.committed(t, w.billing) == int64(to) }, patience, 100*time.Millisecond)
		require.NoError(t, p.Stop(syscall.SIGTERM, patience))
		return p.Output()
	}

	handle(0, 2, fmt.Sprintf("NONCE=%x", nonce))
	commits, err := testkafka.Admin(t, w).FetchOffsets(t.Context(), w.billing)
	require.NoError(t, err)
	commit, err := offset.Inspect(commits[w.topic][0].Metadata)
	require.NoError(t, err)
	require.Equal(t, nonce&math.MaxInt64, commit.Nonce&math.MaxInt64, "the consumer drew another nonce")

	output := handle(2, 10)
	require.Contains(t, output, "handled 5.")
	require.NotContains(t, output, "crash")
}

func TestPythonStartAtTheEndIsCommittedAfterFailedLookup(t *testing.T) {
	broker := testkafka.Start(t, testkafka.WithProxy())
	var failing atomic.Bool
	broker.Proxy(0).Play(&testkafka.Service{Before: func(r kmsg.Request) error {
		if kmsg.Key(r.Key()) == kmsg.ListOffsets && failing.Load() {
			return net.ErrClosed
		}
		return nil
	}})
	for name, options := range map[string]string{"plain": `{}`, "guarded": `{"max_crashes": 2}`} {
		t.Run(name, func(t *testing.T) {
			w := newWorkers(t, broker, name)
			stopAt := func(p *testproc.Process, committed int64) string {
				require.Eventually(t, func() bool { return w.committed(t, w.billing) == committed }, patience, 100*time.Millisecond)
				require.NoError(t, p.Stop(syscall.SIGTERM, patience))
				return p.Output()
			}

			w.produceNumbered(t, 0, 1)
			failing.Store(true)
			p := w.startAtEnd(t, options)
			require.Eventually(t, func() bool { return strings.Contains(p.Output(), "may not be committed") }, patience, 100*time.Millisecond)
			failing.Store(false)
			output := stopAt(p, 1)
			w.produceNumbered(t, 1, 2)
			output += stopAt(w.startAtEnd(t, options), 2)

			require.NotContains(t, output, "handled 0.")
			require.Contains(t, output, "handled 1.")
		})
	}
}

func TestPythonStartAtTheEndSurvivesFailedFirstCommit(t *testing.T) {
	broker := testkafka.Start(t, testkafka.WithProxy())
	service := &testkafka.Service{}
	service.FailsNextCommit.Store(true)
	broker.Proxy(0).Play(service)
	w := newWorkers(t, broker, "payments")
	runUntil := func(done func(output string) bool) string {
		p := w.startAtEnd(t, `{"max_crashes": 2}`)
		require.Eventually(t, func() bool { return done(p.Output()) }, patience, 100*time.Millisecond)
		require.NoError(t, p.Stop(syscall.SIGTERM, patience))
		return p.Output()
	}

	w.produceNumbered(t, 0, 1)
	output := runUntil(func(output string) bool { return strings.Contains(output, "may not be committed") })
	w.produceNumbered(t, 1, 2)
	output += runUntil(func(string) bool { return w.committed(t, w.billing) == 2 })

	require.NotContains(t, output, "handled 0.")
	require.Contains(t, output, "handled 1.")
}

// startAtEnd starts a Python consumer with auto.offset.reset=latest.
func (w workers) startAtEnd(t *testing.T, options string) *testproc.Process {
	cmd := python(t, "testdata/mortal.py", w.Addrs()[0], w.topic, w.billing, options)
	cmd.Env = append(cmd.Env, "OFFSET_RESET=latest")
	return testproc.Run(t, cmd)
}

// produceNumbered writes records whose keys are the numbers in [from, to), 20 to a partition.
func (w workers) produceNumbered(t *testing.T, from, to int) {
	var records []*kgo.Record
	for i := from; i < to; i++ {
		records = append(records, &kgo.Record{Topic: w.topic, Partition: int32(i / 20), Key: fmt.Append(nil, i), Value: []byte("payment")})
	}
	testkafka.ProduceTo(t, w, records...)
}

func (w workers) requireNoSchedulerGroup(t *testing.T) {
	admin, err := kafkaadmin.New(connection.Options{Brokers: w.Addrs()})
	require.NoError(t, err)
	defer admin.Close()
	found, err := admin.SearchSchedulers(t.Context(), "scheduler", map[string][]int32{w.topic: {0, 1}})
	require.NoError(t, err)
	require.Positive(t, found.Searched)
	require.Empty(t, found.Groups)
}
