package retry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

func TestMarkingErrorTemporaryOrPermanentOverridesMatchRules(t *testing.T) {
	rules := []Rule{When(io.EOF, KindPermanent), {Match: func(err error) bool { return strings.Contains(err.Error(), "garbled") }, Kind: KindUndecodable}}
	for name, tt := range map[string]struct {
		err  error
		want Kind
	}{
		"anything":               {errors.New("x"), KindTemporary},
		"permanent":              {Permanent(errors.New("x")), KindPermanent},
		"wrapped once more":      {fmt.Errorf("charge: %w", Permanent(errors.New("x"))), KindPermanent},
		"the outer word counts":  {Temporary(Permanent(errors.New("x"))), KindTemporary},
		"by a rule":              {fmt.Errorf("read: %w", io.EOF), KindPermanent},
		"by another rule":        {errors.New("garbled"), KindUndecodable},
		"said against a rule":    {Temporary(io.EOF), KindTemporary},
		"unsupported, as always": {errors.ErrUnsupported, KindPermanent},
	} {
		require.Equal(t, tt.want, kindOf(tt.err, rules), name)
	}
	require.NoError(t, Permanent(nil))
}

type declined struct{}

func (declined) Error() string { return "declined" }
func (declined) Class() string { return "card_declined" }

func TestErrorClassIsGoTypeNameUnlessErrorSuppliesItsOwn(t *testing.T) {
	for want, err := range map[string]error{
		"error":         errors.New("x"),
		"net.OpError":   Temporary(fmt.Errorf("charge: %w", &net.OpError{Op: "dial", Err: errors.New("refused")})),
		"card_declined": fmt.Errorf("charge: %w", declined{}),
	} {
		require.Equal(t, want, classOf(err))
	}
}

func TestJSONHandlerRejectsUndecodableValues(t *testing.T) {
	type order struct{ ID int }
	var got order
	h := JSON(func(_ context.Context, o order, _ *delay.Record) error { got = o; return nil })
	require.NoError(t, h(t.Context(), &delay.Record{Value: []byte(`{"ID": 7}`)}))
	require.Equal(t, 7, got.ID)
	for _, value := range [][]byte{nil, {}, []byte("{"), []byte(`{"ID": "x"}`), []byte(`{"ID": 1} trailing`)} {
		require.Equal(t, KindUndecodable, kindOf(h(t.Context(), &delay.Record{Value: value}), nil), "%q", value)
	}
}

func TestFailureInjectionPicksRecordsByProbabilityOrKeyGlob(t *testing.T) {
	calls := 0
	h := func(context.Context, *delay.Record) error { calls++; return nil }
	for _, bad := range []string{"30", "1.1", "-0.5", "30%", "0,3", " a", "1e9"} {
		_, err := Simulate(bad, h)
		require.ErrorContains(t, err, "simulate failures", bad)
	}
	for what, want := range map[string][2]bool{
		"": {false, false}, "0": {false, false}, "1": {true, true}, "1.0": {true, true}, "order-7*": {true, false}, "7*": {false, false},
	} {
		s, err := Simulate(what, h)
		require.NoError(t, err)
		for i, key := range []string{"order-71", "order-8"} {
			err := s(t.Context(), &delay.Record{Key: []byte(key)})
			require.Equal(t, want[i], errors.Is(err, errSimulated), "%q %s", what, key)
		}
	}
	calls = 0
	s, err := Simulate("0.3", h)
	require.NoError(t, err)
	for range 10_000 {
		_ = s(t.Context(), &delay.Record{})
	}
	require.InDelta(t, 7000, calls, 500)
}

func TestConsumerOptionsValidationListsAllErrors(t *testing.T) {
	o := ConsumerOptions{
		Topics: []string{"a", "a", "b c"}, Workers: -1, QuickPause: -1, Rules: []Rule{{}}, KeepOrder: true, Ladder: []string{"soon"},
		Backoff: &Policy{},
	}
	err := o.Validate()
	for _, want := range []string{
		"no consumer group", `"a" is named twice`, `"b c" is not a valid topic name`, "negative: -1", "a duration of the consumer is negative", "rule 0", "KeepOrder", `rung "soon"`, "retry policy",
	} {
		require.ErrorContains(t, err, want)
	}
	require.ErrorContains(t, ConsumerOptions{Group: "a/b", Topics: []string{"x"}}.Validate(), "x-a/b-redelivery")
	require.NoError(t, options().Validate())
	require.NoError(t, options().WithDefaults().Validate())
}

func TestHandlerContextEndsWithTheCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type key struct{}
		parent, cancel := context.WithCancelCause(context.WithValue(t.Context(), key{}, "v"))
		defer cancel(nil)
		o := ConsumerOptions{}.WithDefaults()
		var kept, derived context.Context
		f := handle(parent, &o, func(ctx context.Context, _ *delay.Record) error {
			at, ok := ctx.Deadline()
			require.True(t, ok)
			require.Equal(t, 10*time.Second, time.Until(at))
			require.Equal(t, "v", ctx.Value(key{}))
			require.NoError(t, ctx.Err())
			var stop context.CancelFunc
			derived, stop = context.WithCancel(ctx)
			defer stop()
			<-derived.Done()
			require.ErrorIs(t, ctx.Err(), context.DeadlineExceeded)
			return ctx.Err()
		}, &delay.Record{}, time.Now().Add(10*time.Second))
		require.True(t, f.late)
		require.Equal(t, causeTimeout, f.cause)

		require.Nil(t, handle(parent, &o, func(ctx context.Context, _ *delay.Record) error { kept = ctx; return nil }, &delay.Record{}, time.Now().Add(time.Minute)))
		require.ErrorIs(t, kept.Err(), context.Canceled, "who keeps it finds it ended")

		f = handle(parent, &o, func(ctx context.Context, _ *delay.Record) error {
			time.AfterFunc(time.Second, func() { cancel(errRevoked) })
			<-ctx.Done()
			return context.Cause(ctx)
		}, &delay.Record{}, time.Now().Add(time.Minute))
		require.Equal(t, errRevoked.Error(), f.message)
	})
}

func TestRetryTopicGetsOriginalRecordEvenIfHandlerMutatesIt(t *testing.T) {
	bubble(t, func(t *testing.T, k *cluster) {
		k.append("orders", 0, "x")
		s := k.start(options(), func(_ context.Context, rec *delay.Record) error {
			rec.Headers = append(rec.Headers, delay.Header{Key: []byte("secret")})
			rec.Value, rec.Topic = []byte("decoded"), "elsewhere"
			return errDown
		})
		s.join(0)
		after(2 * time.Second)
		sent := k.in("orders-retry")[0]
		require.Equal(t, "v0", string(sent.Value))
		require.Equal(t, "orders", header(sent.Headers, "original-topic"))
		for _, h := range sent.Headers {
			require.NotEqual(t, "secret", string(h.Key))
		}
		s.stop()
	})
}
