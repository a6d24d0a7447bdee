package alert

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

// named returns the nth new group of an error whose message names a customer.
func named(n int) deadletter.News {
	news := fresh(deadletter.GroupID(fmt.Sprintf("%016x", n)))
	news.Group.Pattern = fmt.Sprint("no account for customer-", n)
	return news
}

// notifyNamed reports n such groups, with a pause after each.
func (b *fixture) notifyNamed(n int, pause time.Duration) {
	for i := range n {
		b.Notify([]deadletter.News{named(i)})
		pass(pause)
	}
}

// alerts returns the number of groups that were described, and each count that was posted.
func (b *fixture) alerts() (described int, counts []int) {
	for _, p := range b.got() {
		for _, a := range p.message.Alerts {
			if a.Kind == KindMany {
				counts = append(counts, a.Groups)
			} else {
				described++
			}
		}
	}
	return described, counts
}

func TestManyNewGroupsOfOneClassGiveOneCountWithoutText(t *testing.T) {
	for format, requests := range map[string]int{"json": 2, "slack": 2, "teams": 2, "pagerduty": maxDescribed + 1} {
		t.Run(format, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, &receiver{}, func(o *Options) {
					o.Format = format
					o.RoutingKey = func() string { return routingKey }
				})
				b.notifyNamed(120, 250*time.Millisecond)
				pass(time.Minute)
				require.Equal(t, requests, len(b.got()))
				last := string(b.got()[requests-1].body)
				require.Contains(t, last, "dead letters: many error groups in orders-dlq: Timeout (115 more new or reopened; dlq groups orders-dlq)")
				require.NotContains(t, last, "customer")
				require.Equal(t, maxDescribed, b.logs.FilterMessage(KindNew.headline()).Len())
				require.NotContains(t, fmt.Sprint(b.logs.All()), "customer")
				pass(3 * limitPeriod)
				require.Len(t, b.got(), requests)
				require.Equal(t, 120.0, b.count(outcomeSent))
			})
		})
	}
}

func TestLastingErrorGivesOneCountAnHourUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := start(t, &receiver{})
		b.notifyNamed(200, 45*time.Second)
		pass(2 * limitPeriod)
		described, counts := b.alerts()
		require.Equal(t, maxDescribed, described)
		require.Equal(t, []int{2, 80, 80, 33}, counts)

		b.Notify([]deadletter.News{named(200)})
		pass(time.Minute)
		described, _ = b.alerts()
		require.Equal(t, maxDescribed+1, described)
	})
}

func TestLimitCoversOnlyNewAndReopenedGroupsOfItsTopicAndClass(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*deadletter.News)
		counted int
	}{
		"another topic":     {func(n *deadletter.News) { n.Group.Topic = "refunds-dlq" }, 1},
		"another class":     {func(n *deadletter.News) { n.Group.Class = "Declined" }, 1},
		"a described group": {func(n *deadletter.News) { *n = deadletter.News{Group: named(0).Group, Reopened: true} }, 1},
		"a fast group":      {func(n *deadletter.News) { *n = deadletter.News{Group: n.Group, Added: 100} }, 1},
		"a reopened group":  {func(n *deadletter.News) { *n = deadletter.News{Group: n.Group, Reopened: true} }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := start(t, &receiver{}, func(o *Options) { o.Rate = 100 })
				b.notifyNamed(maxDescribed+1, 3*time.Second)
				n := named(100)
				n.Group.Rate = 100
				c.change(&n)
				b.Notify([]deadletter.News{n})
				b.Close(t.Context()) // It sends the count before it is due.
				described, counts := b.alerts()
				require.Equal(t, []int{c.counted}, counts)
				require.Equal(t, maxDescribed+2-c.counted, described)
			})
		})
	}
}

func TestCountsAddUpWhileWebhookIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &receiver{answer: func(n int, _ *http.Request) (*http.Response, error) {
			if n == 0 {
				return status(http.StatusTooManyRequests, "Retry-After", "7200"), nil
			}
			return status(http.StatusOK), nil
		}}
		b := start(t, r, func(o *Options) { o.GiveUp = 3 * time.Hour })
		b.notifyNamed(25, 45*time.Second)
		pass(3 * time.Hour)
		_, counts := b.alerts()
		require.Equal(t, []int{20}, counts)
	})
}

func TestCountEscapesAndTruncatesClass(t *testing.T) {
	news := groupsWith(maxDescribed+1, "")
	for i := range news {
		news[i].Group.Class = strings.Repeat(hostile, 20)
	}
	line := pagerDutyLines(t, posted(t, Options{Format: "pagerduty"}, news))[0]
	require.Contains(t, line, "(1 more new or reopened")
	requireInert(t, line)
}

func TestLimiterMemoryIsBounded(t *testing.T) {
	l := limiter{}
	now := time.Now()
	for i := range maxClasses + maxDescribed + 7 {
		l.admit(ofOwnClass(i).Group, now)
	}
	require.Len(t, l, maxClasses+1)
	require.Equal(t, 7, groupsIn(l.take(now, true)))
	require.Empty(t, l.take(now.Add(limitPeriod), false))
	require.Empty(t, l)
}
