package forward

import (
	"testing"
	"testing/synctest"
	"time"

	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"

	"github.com/stretchr/testify/require"
)

// An oversized record is dead-lettered while the small ones around it are delivered. If it is too large for the
// dead-letter topic too, only its topic, partition and offset are written there.
func TestF39_OversizeRecordFailsAlone(t *testing.T) {
	for _, tt := range []struct {
		name      string
		deadLimit int
		value     int
		pointer   string
	}{
		{name: "dead-letter topic takes it", deadLimit: 2 << 20, value: 3 << 19},
		{name: "dead-letter topic refuses it too", deadLimit: 1 << 20, value: 0, pointer: "a-delay/0/50"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inBubble(t, Options{MaxInFlight: 1 << 20}, []string{"orders", "a-dlq"}, func(w *world) {
				w.cluster.set("orders", func(t *topic) { t.limit = 1 << 20 })
				w.cluster.set("a-dlq", func(t *topic) { t.limit = tt.deadLimit })
				o := w.owner("a-delay", 0)
				es := entries(0, 101, 100)
				es[50] = entry(50, 3<<19)
				o.send("orders", es...)
				synctest.Wait()
				require.Equal(t, 100, o.outcome(delay.Sent))
				require.Equal(t, delay.DeadLettered, o.got[50])
				require.Equal(t, 101, w.cluster.produced("orders"))
				require.Equal(t, "open", w.lane("orders").State)
				dead := w.cluster.log("a-dlq")
				require.Len(t, dead, 1)
				require.Len(t, dead[0].Value, tt.value)
				require.Equal(t, "RECORD_TOO_LARGE", dead[0].header("dlq-reason"))
				require.Contains(t, dead[0].header("dlq-detail"), "message too large")
				require.Equal(t, "50", dead[0].header("original-offset"))
				require.Equal(t, tt.pointer, dead[0].header("dlq-pointer"))
				require.Zero(t, w.lane("a-dlq").InFlightBytes)
				require.Empty(t, w.f.Degraded())
			})
		})
	}
}

func TestRecordThatTargetRejectsIsDeadLettered(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) {
			t.refuse = func(r delay.Outgoing) *kafkaio.Error {
				if string(r.Key) == "3" {
					return errInvalid
				}
				return nil
			}
		})
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 10, 10)...)
		synctest.Wait()
		require.Equal(t, 9, o.outcome(delay.Sent))
		require.Equal(t, delay.DeadLettered, o.got[3])
		dead := w.cluster.log("a-dlq")[0]
		require.Equal(t, "TARGET_REFUSED", dead.header("dlq-reason"))
		require.Contains(t, dead.header("dlq-detail"), "invalid record")
	})
}

func TestMalformedRecordsGoToDLQ(t *testing.T) {
	inBubble(t, Options{}, []string{"a-dlq"}, func(w *world) {
		o := w.owner("a-retry", 2)
		o.send(malformed, refusedEntry(7))
		synctest.Wait()
		require.Equal(t, delay.DeadLettered, o.got[7])
		dead := w.cluster.log("a-dlq")[0]
		require.Equal(t, "MALFORMED_HEADER", dead.header("dlq-reason"))
		require.Equal(t, `delay-ms "soon"`, dead.header("dlq-detail"))
		require.Equal(t, "2", dead.header("original-partition"))
		require.Equal(t, "body", string(dead.Value))
	})
}

// While the dead-letter topic is missing, its records stay pending, the process is degraded, and other
// records are still delivered.
func TestMissingDLQBlocksNoOtherRecord(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: 30 * time.Second}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 1000 })
		o := w.owner("a-delay", 0)
		o.send("orders", entry(0, 2000))
		o.send(malformed, refusedEntry(1))
		o.send("typo", entries(2, 10, 5)...)
		pass(10 * time.Minute)
		o.send("orders", entries(100, 50, 5)...)
		synctest.Wait()
		require.Equal(t, 50, o.outcome(delay.Sent))
		require.Zero(t, o.outcome(delay.DeadLettered))
		require.Equal(t, 51, w.cluster.produced("orders"), "the large one is not tried again")
		o.do(func() { require.Equal(t, 1, o.port.InFlight()) })
		require.Equal(t, 1, o.port.Held(), "what waits for its dead-letter topic is not under way")
		require.Equal(t, 1, w.lane("a-dlq").Waiting)
		require.Equal(t, []kafkaio.Trouble{
			{Reason: degradedDeadLetterTopic, Subject: "a-dlq", Detail: errUnknown.Error()},
			{Reason: DegradedLane, Subject: "typo", Detail: errUnknown.Error()},
		}, w.f.Degraded())

		w.cluster.set("a-dlq", func(t *topic) { t.missing = false })
		pass(11 * time.Second)
		require.Equal(t, 12, o.outcome(delay.DeadLettered))
		require.Zero(t, o.port.Held())
		require.Len(t, w.cluster.log("a-dlq"), 12)
		require.Equal(t, []kafkaio.Trouble{{Reason: DegradedLane, Subject: "typo", Detail: errUnknown.Error()}}, w.f.Degraded())
	})
}

// The target has been missing for longer than GiveUpAfter, but its records stay pending because the dead-letter
// topic is missing too. If the target appears first, they are delivered to it.
func TestRecordsAreDeliveredIfTargetRecoversBeforeDLQ(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: 30 * time.Second}, nil, func(w *world) {
		o := w.owner("a-delay", 0)
		o.send("late", entries(0, 100, 5)...)
		pass(5 * time.Minute)
		require.True(t, w.lane("late").GivenUp)
		o.do(func() { require.Zero(t, o.port.InFlight()) })
		w.cluster.set("late", func(t *topic) { t.missing = false })
		pass(11 * time.Second)
		require.Equal(t, 100, o.outcome(delay.Sent))
		requireAscending(t, w.cluster.log("late"))
	})
}

// The dead-letter topic fails after a successful lookup. No record is lost or sent to its target again.
func TestDLQOutageLosesNoRecord(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 10 })
		o := w.owner("a-delay", 0)
		o.send("orders", entry(0, 20))
		synctest.Wait()
		require.Equal(t, 1, o.outcome(delay.DeadLettered))
		for i, fault := range []func(t *topic, on bool){
			func(t *topic, on bool) { t.down = on },
			func(t *topic, on bool) { t.forbidden = on },
			func(t *topic, on bool) { t.missing = on },
		} {
			w.cluster.set("a-dlq", func(t *topic) { fault(t, true) })
			o.send("orders", entries(int64(100*i)+1, 50, 20)...)
			pass(time.Minute)
			require.Equal(t, 1+50*i, o.outcome(delay.DeadLettered))
			w.cluster.set("a-dlq", func(t *topic) { fault(t, false) })
			pass(15 * time.Second)
			require.Equal(t, 51+50*i, o.outcome(delay.DeadLettered))
		}
		require.Equal(t, 151, w.cluster.produced("orders"))
		require.Len(t, w.cluster.log("a-dlq"), 151)
	})
}

// A record that the dead-letter topic always rejects stays pending without delaying others.
func TestRecordThatDLQRejectsStaysPending(t *testing.T) {
	inBubble(t, Options{}, []string{"orders", "a-dlq"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 10 })
		w.cluster.set("a-dlq", func(t *topic) {
			t.refuse = func(r delay.Outgoing) *kafkaio.Error {
				if string(r.Key) == "0" {
					return errInvalid
				}
				return nil
			}
		})
		o := w.owner("a-delay", 0)
		o.send("orders", entries(0, 5, 20)...)
		pass(time.Minute)
		require.Equal(t, 4, o.outcome(delay.DeadLettered))
		require.Equal(t, []kafkaio.Trouble{{Reason: degradedDeadLetterTopic, Subject: "a-dlq", Detail: "rejects dead letters, which stay pending: invalid record"}}, w.f.Degraded())
		require.Less(t, w.cluster.produced("a-dlq"), 20)
		w.cluster.set("a-dlq", func(t *topic) { t.refuse = nil })
		pass(11 * time.Second)
		require.Equal(t, 5, o.outcome(delay.DeadLettered))
		log := w.cluster.log("a-dlq")
		pass(20 * time.Second)
		require.Empty(t, w.f.Degraded())
		require.Len(t, log[4].Value, 20, "only a size error may drop the payload")
		require.Empty(t, log[4].header("dlq-pointer"))
	})
}

// The dead-letter topic is itself the target that is missing.
func TestRecordAddressedToMissingDLQIsSentOnceTopicExists(t *testing.T) {
	inBubble(t, Options{GiveUpAfter: 30 * time.Second}, nil, func(w *world) {
		o := w.owner("a-delay", 0)
		o.send("a-dlq", entry(0, 5))
		pass(time.Hour)
		require.Zero(t, w.cluster.produced("a-dlq"))
		require.Less(t, w.cluster.askedFor("a-dlq"), 1500)
		w.cluster.set("a-dlq", func(t *topic) { t.missing = false })
		pass(11 * time.Second)
		require.Equal(t, 1, o.outcome(delay.Sent))
	})
}

// Dead letters that wait for a failing dead-letter topic keep their payloads in memory, so their queue is limited.
// Records that do not fit are returned to their source partition.
func TestDLQQueueIsBounded(t *testing.T) {
	inBubble(t, Options{MaxInFlight: 1 << 16}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 1000 })
		o := w.owner("a-delay", 0)
		o.send("orders", entry(0, 2000))
		pass(time.Second) // By now the dead-letter topic's lane is parked.
		o.send("orders", entries(1, 199, 2000)...)
		pass(time.Minute)
		require.Equal(t, 7, w.lane("a-dlq").Waiting)
		require.Equal(t, 193, o.outcome(delay.AwaitingDLQ))
		require.Zero(t, w.lane("orders").InFlightBytes)
		require.Zero(t, w.lane("a-dlq").InFlightBytes)
		o.send("orders", entries(1000, 200, 500)...)
		synctest.Wait()
		require.Equal(t, 200, o.outcome(delay.Sent))

		// Even if the queue is full, each source partition may add one dead letter, so that it learns when the topic recovers.
		q := w.owner("a-delay", 1)
		q.send("orders", entries(0, 3, 5000)...)
		pass(time.Second)
		require.Equal(t, 2, q.outcome(delay.AwaitingDLQ))
		require.Equal(t, 1, q.port.Held())
		w.cluster.set("a-dlq", func(t *topic) { t.missing = false })
		pass(11 * time.Second)
		require.Equal(t, 7, o.outcome(delay.DeadLettered))
		require.Equal(t, 1, q.outcome(delay.DeadLettered))
		require.Zero(t, q.port.Held())
	})
}

func TestSourcePartitionCanTakeBackRecordsQueuedForDLQ(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 10 })
		p, q := w.open("a-delay", 0), w.open("a-delay", 1)
		p.Send("orders", entries(0, 1, 5))
		<-p.Ready()
		require.Equal(t, 5, p.Send("orders", entries(0, 5, 20)))
		require.Equal(t, 1, q.Send("orders", entries(0, 1, 20)))
		synctest.Wait()
		require.Empty(t, drain(p))
		require.Equal(t, 6, w.lane("a-dlq").Waiting)
		p.Withdraw()
		got := drain(p)
		require.Len(t, got, 5)
		require.Equal(t, delay.Returned, got[2])
		require.Zero(t, p.InFlight())
		require.Equal(t, 1, w.lane("a-dlq").Waiting)

		// After Port.Withdraw, a record that the target rejects is returned to the port and not dead-lettered.
		w.cluster.set("orders", func(t *topic) { t.delay = time.Second })
		p.Resume()
		require.Equal(t, 5, p.Send("orders", entries(0, 5, 20)))
		p.Withdraw()
		pass(2 * time.Second)
		require.Equal(t, delay.Returned, drain(p)[3])
		p.Close()
		q.Close()
		require.Zero(t, w.lane("a-dlq").Waiting)
	})
}

func TestQueuedDeadLettersAreNotSentWhileLeaseIsExpired(t *testing.T) {
	inBubble(t, Options{}, []string{"orders"}, func(w *world) {
		w.cluster.set("orders", func(t *topic) { t.limit = 10 })
		p := w.open("a-delay", 0)
		p.Send("orders", entries(0, 1, 5))
		<-p.Ready()
		require.Equal(t, 5, p.Send("orders", entries(0, 5, 20)))
		synctest.Wait()
		p.SetLease(w.boot() + 10*time.Second)
		pass(10 * time.Second)
		w.cluster.set("a-dlq", func(t *topic) { t.missing = false })
		pass(time.Minute)
		require.Zero(t, w.cluster.produced("a-dlq"))
		p.SetLease(w.boot() + time.Minute)
		pass(2 * time.Second)
		require.Equal(t, 5, w.cluster.produced("a-dlq"))
		p.Close()
	})
}
