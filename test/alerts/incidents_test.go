package alerts

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"delay-scheduler/internal/testing/testkafka"
)

func TestServiceWithoutMembersPagesBesideHealthyOne(t *testing.T) {
	t.Parallel()
	broker := testkafka.Need(t)
	l := newTimeline(t)
	orders := newService(l, broker, "")
	old := orders.start("orders-1", "run")
	newService(l, broker, "").start("mails", "run")
	l.pass(5)

	old.stop() // A deployment, with a gap.
	l.pass(2)
	next := orders.start("orders-2", "run")
	l.pass(10)
	l.fired()

	next.Kill()
	page := alert("Absent", orders.as("group_id"))
	l.pass(6)
	l.firing(page)
	l.pass(30)
	l.firing(page)

	orders.start("orders-3", "run")
	l.pass(1)
	l.firing()
	l.fired(page)
	l.verify()
}

func TestRevokedWriteACLPagesOnceUntilItIsGranted(t *testing.T) {
	broker := testkafka.Start(t, testkafka.WithACLs())
	const user = testkafka.Anonymous
	broker.Grant(
		testkafka.Access{User: user, Group: "*", Operation: kadm.OpAll},
		testkafka.Access{User: user, TransactionalID: "*", Operation: kadm.OpAll},
		testkafka.Access{User: user, Topic: "__", Prefixed: true, Operation: kadm.OpAll},
		testkafka.Access{User: user, Topic: "*", Operation: kadm.OpDescribe},
	)
	for _, mode := range deliveryModes {
		t.Run(mode, func(t *testing.T) {
			write := func(s *service) testkafka.Access {
				return testkafka.Access{User: user, Topic: s.name, Operation: kadm.OpWrite}
			}
			s := newService(newTimeline(t), broker, "forward: {give_up_after: 1ms}\ndelivery: "+mode)
			broker.Grant(write(s), testkafka.Access{User: user, Topic: s.name + "-", Prefixed: true, Operation: kadm.OpAll})
			member := s.start("first", "run")
			dlq := s.start("dlq", "dlq", "run")
			s.schedule(partitions, 0)
			member.awaitSum("forwarded_records_total", partitions)
			s.awaitDLQOffsets(member, 0)
			s.pass(5)
			s.fired()

			broker.Revoke(write(s))
			s.schedule(partitions, 5*time.Minute)
			member.awaitSum("oldest_overdue_seconds", partitions*300)
			page := alert("TargetFailing", s.as("target"))
			for minute := range 12 {
				member.awaitSum("source_awaiting_target", 1)
				s.pass(1)
				if minute >= 3 {
					s.firing(page)
				}
			}

			// The records have waited for their business topic. The successor has another, so it gives up. The page outlasts the restart.
			member.stop()
			s.pass(1)
			s.firing(page)
			s.unchosen = true
			member = s.start("second", "run")
			const perMinute = 200 // enough for DelaySchedulerIncidentsPouring
			for minute := range 12 {
				s.schedule(perMinute, 0)
				dead := partitions + (minute+1)*perMinute
				member.awaitSum("given_up_records_total", dead)
				dlq.awaitSum("incidents_total", dead)
				s.pass(1)
				s.expect(`ALERTS{alertstate="firing",severity="critical"}`, page)
			}

			broker.Grant(write(s))
			member.await("the target to recover", func() bool {
				s.schedule(1, 0)
				_, failing := member.sum("target_failing")
				return !failing
			})
			s.pass(7)
			s.expect(`ALERTS{severity="critical"}`)
			s.fired(page, alert("DeadLetters", `reason="NOT_AUTHORIZED"`))
			s.verify()
		})
	}
}

func TestDeadDLQServiceWarnsForADay(t *testing.T) {
	t.Parallel()
	s := newService(newTimeline(t), testkafka.Need(t), "")
	s.step = 5
	s.start("member", "run")
	old := s.start("dlq-1", "dlq", "run")
	s.pass(8)
	old.stop()
	s.awaitStatus("ok", "")
	s.pass(3)
	next := s.start("dlq-2", "dlq", "run")
	next.awaitSum(`status_reports_total{result="written"}`, 1)
	s.pass(10)
	s.fired()

	next.Kill()
	s.awaitStatus("warning", "without a clean stop")
	warning := alert("DLQServiceAbsent", s.as("group_id"))
	s.pass(10)
	s.firing(warning)
	s.pass(23 * 60)
	s.firing(warning)
	s.pass(60)
	s.firing()
	s.fired(warning)
	s.verify()
}

func TestConsumersDeadLettersAlertBesideExpiries(t *testing.T) {
	t.Parallel()
	for _, mode := range deliveryModes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			s := newService(newTimeline(t), testkafka.Need(t), "delivery: "+mode)
			member := s.start("member", "run")
			end := 0
			s.awaitDLQOffsets(member, end)
			s.pass(5)
			for expired := range 4 {
				s.schedule(1, 0, fmt.Sprint("delay-expires-at=", time.Now().Add(-time.Minute).UnixMilli()))
				end++
				if mode == "exactly-once" {
					end++ // the transaction's marker
				}
				member.awaitSum("given_up_records_total", expired+1)
				s.awaitDLQOffsets(member, end)
				s.pass(7)
			}
			expiries := alert("DeadLetters", `reason="EXPIRED"`)
			s.fired(expiries)

			for range 3 {
				s.send("-dlq", 50)
				end += 50
				s.awaitDLQOffsets(member, end)
				s.pass(1)
			}
			s.firing(expiries, alert("DeadLettersGrowing", s.as("business")))
			s.pass(17)
			s.firing()
			s.verify()
		})
	}
}

func TestExhaustedRetriesAreAWarning(t *testing.T) {
	t.Parallel()
	s := newService(newTimeline(t), testkafka.Need(t), "")
	member := s.start("member", "run")
	s.awaitDLQOffsets(member, 0)
	s.pass(5)
	const n = 20
	for _, failures := range []string{"1", "4"} {
		s.send("-retry", n, "original-topic="+s.name, "retry-count="+failures)
	}
	s.awaitDLQOffsets(member, n)
	s.awaitStatus("warning", "20 records ran out of retries and 20 records failed for the first time")
	s.pass(25)
	s.fired(alert("RetriesExhausted", s.as("business")))
	s.verify()
}

func TestMisspeltHeadersAreOnlyANote(t *testing.T) {
	t.Parallel()
	s := newService(newTimeline(t), testkafka.Need(t), "")
	member := s.start("member", "run")
	s.pass(5)
	const n = 20
	s.schedule(n, 0, "delay_name=same", "delay-expire-at=1")
	member.awaitSum("forwarded_records_total", n)
	s.awaitStatus("ok", `has \"delay-expire-at\": write delay-expires-at`)
	require.Equal(t, 2, strings.Count(member.Output(), "looks misspelt"))
	s.pass(20)
	s.fired()
	s.verify()
}
