package cases

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/kafka"
	"delay-scheduler/retry"
)

func TestErrorTextsAreLoggedOnlyAtDebugLevel(t *testing.T) {
	t.Parallel()
	const secret = "Lovelace"
	d := newDLQEnv(t, "enabled: true")
	o := retry.ConsumerOptions{Group: "g" + d.name[len(d.name)-8:], Topics: []string{d.name}, QuickAttempts: 1}
	for _, topic := range append(o.Reads(), o.Writes()...) {
		d.broker.CreateTopic(topic, 1, nil)
	}
	service := d.start(fmt.Sprintf("sources: [{topics: [%s], retry: {steps: [100ms]}}]", d.topic("retry")), d.config)
	debugging := d.read("--set", "log.level=debug", "--set", "group.id="+d.topic("debug"), "--set", "dead_letters.data_dir="+t.TempDir())

	core, logs := observer.New(zap.DebugLevel)
	handler := func(_ context.Context, rec *delay.Record) error {
		err := errors.New("no account for " + string(rec.Value))
		switch string(rec.Key) {
		case "panic":
			panic(err)
		case "permanent":
			return retry.Permanent(err)
		}
		return err
	}
	c, err := kafka.NewRetryConsumer(kafka.RetryConsumerOptions{Options: kafka.Options{Brokers: d.broker.Addrs()}, ConsumerOptions: o}, handler, zap.New(core), nil)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	for _, key := range []string{"panic", "permanent", "temporary"} {
		d.produce(&kgo.Record{Topic: d.name, Key: []byte(key), Value: []byte(secret)})
	}
	for _, p := range []*process{service, debugging} {
		require.Eventually(t, func() bool { return strings.Count(p.logText(t), "new error group") == 3 }, waitTimeout, 50*time.Millisecond)
		p.stop()
	}
	stop()
	require.NoError(t, <-done)

	require.NotContains(t, service.logText(t), secret)
	require.Contains(t, debugging.logText(t), secret)
	quoting := logs.Filter(func(e observer.LoggedEntry) bool {
		return strings.Contains(fmt.Sprint(e.Message, e.ContextMap()), secret)
	})
	require.NotZero(t, quoting.Len())
	require.Equal(t, quoting.All(), quoting.FilterLevelExact(zap.DebugLevel).All())
}
