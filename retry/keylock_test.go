package retry

import (
	"context"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/internal/testing/testseed"
)

const ordersRedelivery = "orders-billing-redelivery"

// overlaps counts the calls that begin during another call for their key and business topic.
type overlaps struct {
	mu      sync.Mutex // guards the fields below
	running map[string]int
	count   int
}

func (o *overlaps) around(h Handler) Handler {
	o.running = map[string]int{}
	return func(ctx context.Context, rec *delay.Record) error {
		key := BusinessTopic(ctx, rec) + "/" + string(rec.Key)
		o.mu.Lock()
		o.count += o.running[key]
		o.running[key]++
		o.mu.Unlock()
		defer func() {
			o.mu.Lock()
			defer o.mu.Unlock()
			o.running[key]--
		}()
		return h(ctx, rec)
	}
}

// takes returns a handler that succeeds after d, unless its context ends first.
func takes(d time.Duration) Handler {
	return func(ctx context.Context, _ *delay.Record) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func TestF171CallsForOneKeyNeverOverlap(t *testing.T) {
	random := rand.New(rand.NewPCG(testseed.Get(t), 171))
	for range 12 {
		bubble(t, func(t *testing.T, k *cluster) {
			const records = 40
			o := options()
			o.Workers = 1 + 3*random.IntN(2)
			o.MaxCrashes = 2 * random.IntN(2)
			o.KeepOrder = random.IntN(3) == 0
			o.MaxWaiting = 1 + random.IntN(20)
			for range records {
				for p := range int32(2) {
					k.append("orders", p, itoa(random.IntN(3)))
					k.append(ordersRedelivery, p, itoa(random.IntN(3)))
				}
			}
			var seen overlaps
			var failed sync.Map
			s := k.start(o, seen.around(func(ctx context.Context, rec *delay.Record) error {
				<-time.After(time.Duration(1+rec.Offset%7) * 100 * time.Millisecond)
				_, again := failed.LoadOrStore([3]any{rec.Topic, rec.Partition, rec.Offset}, true)
				if rec.Offset%5 == 0 && !again {
					return errDown
				}
				return ctx.Err()
			}))
			s.join(0, 1)
			for range 10 {
				after(time.Duration(random.IntN(2000)) * time.Millisecond)
				s.release(time.Duration(random.IntN(500)) * time.Millisecond)
				s.join([][]int32{{0}, {1}, {0, 1}}[random.IntN(3)]...)
			}
			s.release(time.Second)
			s.join(0, 1)
			after(5 * time.Minute)
			s.stop()
			require.Zero(t, seen.count, "calls beside another call for their key")
			for p := range int32(2) {
				require.EqualValues(t, records, k.committed("orders", p))
				require.EqualValues(t, records, k.committed(ordersRedelivery, p))
			}
		})
	}
}

func TestOtherKeysAndTopicsDoNotWait(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		k.append("orders", 1, "")
		k.append(ordersRedelivery, 0, "b")
		k.append(ordersRedelivery, 1, "")
		k.append("refunds", 0, "a")
		o := options()
		o.Topics = []string{"orders", "refunds"}
		o.BusinessTopicInRecord = true
		s := k.start(o, takes(10*time.Second))
		s.join(0, 1)
		after(time.Second)
		require.Len(t, s.called(), 5)
		s.stop()
	})
}

func TestWaitForKeyIsNotPartOfHandlerTimeout(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for p := range int32(4) {
			k.append("orders", p, "a")
		}
		s := k.start(options(), takes(defaultHandlerTimeout-time.Second))
		s.join(0, 1, 2, 3)
		after(3 * defaultHandlerTimeout)
		require.Len(t, s.called(), 4)
		after(defaultHandlerTimeout)
		s.stop()
		require.Len(t, s.called(), 4)
		require.Empty(t, k.in("orders-retry"))
	})
}

func TestBusyKeyLetsItsRetryIn(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		for range 100 {
			k.append("orders", 0, "a")
		}
		k.append(ordersRedelivery, 0, "b")
		s := k.start(options(), takes(time.Second))
		s.join(0)
		after(2500 * time.Millisecond)
		k.append(ordersRedelivery, 0, "a")
		after(2 * time.Second)
		require.Equal(t, []string{"orders/0/2", ordersRedelivery + "/0/1", "orders/0/3"}, s.called()[3:])
		s.stop()
	})
}

func TestKeyIsFreeAfterAnyEndOfItsCall(t *testing.T) {
	for name, end := range map[string]func(hang <-chan struct{}) error{
		"hang":   func(hang <-chan struct{}) error { <-hang; return nil },
		"panic":  func(<-chan struct{}) error { panic("bug") },
		"goexit": func(<-chan struct{}) error { runtime.Goexit(); return nil },
		"pause":  func(<-chan struct{}) error { return After(errDown, time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.append("orders", 0, "a")
				k.append(ordersRedelivery, 0, "b")
				hang := make(chan struct{})
				defer close(hang)
				o := options()
				o.KeepOrder = true
				s := k.start(o, func(_ context.Context, rec *delay.Record) error {
					if rec.Topic != "orders" {
						return nil
					}
					<-time.After(2 * time.Second)
					return end(hang)
				})
				s.join(0)
				after(time.Second)
				k.append(ordersRedelivery, 0, "a")
				after(o.WithDefaults().HandlerTimeout + defaultHandlerGrace + 2*time.Second)
				require.EqualValues(t, 2, k.committed(ordersRedelivery, 0))
				s.stop()
			})
		})
	}
}

func TestStopStartsNoCallThatWaitsForItsKey(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		k.append(ordersRedelivery, 0, "b")
		s := k.start(options(), takes(5*time.Second))
		s.join(0)
		after(4 * time.Second)
		k.append("orders", 0, "a")
		after(2 * time.Second)
		k.append(ordersRedelivery, 0, "a")
		after(time.Second)
		s.stop()
		require.ElementsMatch(t, []string{"orders/0/0", "orders/0/1", ordersRedelivery + "/0/0"}, s.called())
		require.EqualValues(t, 2, k.committed("orders", 0))
		require.EqualValues(t, 1, k.committed(ordersRedelivery, 0))
	})
}

// A partition with too many waiting records starts only the attempts that they wait for.
func TestAttemptThatARebalanceInterruptsWhileItWaitsIsResumed(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a")
		k.append(ordersRedelivery, 0, "b")
		o := options()
		o.KeepOrder = true
		o.MaxWaiting = 1
		var failed bool
		s := k.start(o, func(ctx context.Context, rec *delay.Record) error {
			if rec.Topic == "orders" && !failed {
				failed = true
				return After(errDown, 2*time.Second)
			}
			return takes(time.Duration(rec.Offset)*20*time.Second)(ctx, rec)
		})
		s.join(0)
		after(time.Second)
		k.append(ordersRedelivery, 0, "a")
		after(2 * time.Second)
		s.release(time.Second)
		s.join(0)
		after(time.Minute)
		require.EqualValues(t, 1, k.committed("orders", 0))
		s.stop()
	})
}
