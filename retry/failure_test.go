package retry

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestConsumerPausesIfTooManyRecordsAwaitRetryTopic(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.refuse = func(delay.Outgoing) error { return errors.New("no such topic") }
		o := options()
		o.MaxWaiting, o.QuickAttempts = 10, 1
		s := k.start(o, failing("bad", errDown))
		for range 9 {
			k.append("orders", 0, "bad", "good", "good")
		}
		s.join(0)
		after(time.Minute)
		require.Len(t, s.called(), 27, "nobody waits")
		k.append("orders", 0, "bad", "good", "good")
		after(time.Minute)
		require.Len(t, s.called(), 28, "ten wait: the partition does too")
		require.Equal(t, int64(0), k.committed("orders", 0))
		k.set(func(k *cluster) { k.refuse = nil })
		after(time.Minute)
		require.Len(t, s.called(), 30)
		require.Len(t, k.in("orders-retry"), 10)
		require.Equal(t, int64(30), k.committed("orders", 0))
		s.stop()
	})
}

func TestOversizeRetryIsTrimmedOrDeadLettered(t *testing.T) {
	tooLarge := func(topics ...string) func(delay.Outgoing) error {
		return func(rec delay.Outgoing) error {
			for _, topic := range topics {
				if rec.Topic == topic && (len(rec.Value) > 0 || header(rec.Headers, "dlq-pointer") == "") {
					return ErrTooLarge
				}
			}
			return nil
		}
	}
	for name, tt := range map[string]struct {
		refuse  func(delay.Outgoing) error
		topic   string
		reason  string
		pointer string
	}{
		"the text of the error is what is too much": {
			refuse: func(rec delay.Outgoing) error {
				if header(rec.Headers, "error-stack") != "" || len(header(rec.Headers, "last-error-msg")) > trimmedMessage {
					return ErrTooLarge
				}
				return nil
			}, topic: "orders-retry",
		},
		"a dead letter":        {refuse: tooLarge("orders-retry"), topic: "orders-dlq", reason: "RECORD_TOO_LARGE"},
		"a pointer":            {refuse: tooLarge("orders-retry", "orders-dlq"), topic: "orders-dlq", reason: "RECORD_TOO_LARGE", pointer: "orders/0/0"},
		"refused for good too": {refuse: func(rec delay.Outgoing) error { return map[bool]error{true: ErrRejected}[rec.Topic == "orders-retry"] }, topic: "orders-dlq", reason: "TARGET_REFUSED"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				k.refuse = tt.refuse
				k.append("orders", 0, "bad")
				s := k.start(options(), failing("bad", errors.New(strings.Repeat("long ", 1000))))
				s.join(0)
				after(10 * time.Second)
				require.Len(t, k.in(tt.topic), 1)
				sent := k.in(tt.topic)[0]
				require.Equal(t, tt.reason, header(sent.Headers, "dlq-reason"))
				require.Equal(t, tt.pointer, header(sent.Headers, "dlq-pointer"))
				require.Equal(t, int64(1), k.committed("orders", 0))
				s.stop()
			})
		})
	}
}

func TestRecordGoesToRetryTopicIfItsHandlerHangs(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "stuck", "good")
		free := make(chan struct{})
		var ended time.Duration
		s := k.start(options(), func(ctx context.Context, rec *delay.Record) error {
			if string(rec.Key) == "stuck" {
				start := time.Now()
				<-ctx.Done()
				ended = time.Since(start)
				<-free
			}
			return nil
		})
		s.join(0)
		after(34 * time.Second)
		require.Equal(t, defaultHandlerTimeout, ended)
		require.Len(t, s.called(), 1)
		after(2 * time.Second)
		require.Len(t, s.called(), 2, "the others go on after the grace")
		require.Len(t, k.in("orders-retry"), 1)
		require.Equal(t, "timeout", header(k.in("orders-retry")[0].Headers, "last-error-class"))
		require.Equal(t, int64(1), s.c.abandoned.Load())
		close(free)
		after(time.Second)
		require.Zero(t, s.c.abandoned.Load())
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestTooManyHungHandlersFailConsumer(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "a", "b", "c", "d")
		free := make(chan struct{})
		o := options()
		o.MaxAbandoned = 2
		s := k.start(o, func(context.Context, *delay.Record) error { <-free; return nil })
		s.join(0)
		require.ErrorIs(t, <-s.c.Failed(), errHandlersHang)
		s.stop()
		close(free)
	})
}

func TestFailedConsumerStartsNoHandler(t *testing.T) {
	for name, exactly := range map[string]bool{"by a producer": false, "by transactions": true} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, k *cluster) {
				asked := 0
				k.refuse = func(delay.Outgoing) error { asked++; return ErrFatal }
				o := options()
				o.ExactlyOnce, o.QuickAttempts = exactly, 1
				s := k.start(o, failing("bad", errDown))
				k.append("orders", 0, "bad", "good")
				s.join(0)
				require.ErrorIs(t, <-s.c.Failed(), ErrFatal)
				after(10 * time.Millisecond)
				k.append("orders", 0, "good")
				after(2 * time.Second)
				require.Len(t, s.called(), 2)
				start := time.Now()
				s.stop()
				require.Less(t, time.Since(start), 2*time.Second, "there is nothing to wait for")
				require.Less(t, asked, 5)
				require.Equal(t, int64(0), k.committed("orders", 0))
			})
		})
	}
}

func TestCommitSucceedsAfterMetadataIsRejectedAsTooLarge(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.short = true
		s := k.start(options(), nil)
		k.append("orders", 0, "a")
		s.join(0)
		after(20 * time.Second)
		k.append("orders", 0, "b")
		after(2 * time.Second)
		require.Equal(t, int64(2), k.committed("orders", 0))
		s.stop()
	})
}

func TestRetriesRejectedInTransactionAreDeadLetteredTogether(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.refuse = func(rec delay.Outgoing) error {
			if rec.Topic == "orders-retry" {
				return ErrTooLarge
			}
			return nil
		}
		for range 300 {
			k.append("orders", 0, "bad")
		}
		o := options()
		o.ExactlyOnce, o.QuickAttempts = true, 1
		s := k.start(o, failing("bad", errDown))
		s.join(0)
		after(2 * time.Second)
		require.Len(t, k.in("orders-dlq"), 300)
		require.Equal(t, int64(300), k.committed("orders", 0))
		s.stop()
	})
}
