package kafka

import (
	"context"
	"errors"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/zap"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/retry"
)

// captureSlog replaces slog's default logger, so its test must not be parallel. It returns a function that reads the log.
func captureSlog(t *testing.T) (read func() string) {
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	logger, writer, flags := slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: slog.LevelDebug})))
	t.Cleanup(func() {
		slog.SetDefault(logger)
		log.SetOutput(writer)
		log.SetFlags(flags)
		require.NoError(t, file.Close())
	})
	return func() string {
		text, err := os.ReadFile(file.Name())
		require.NoError(t, err)
		return string(text)
	}
}

func TestNilLoggerSendsOnlyWarningsAndErrorsToSlog(t *testing.T) {
	logger := orSlog(nil).Named("consumer").With(zap.String("group", "billing"))
	logged := captureSlog(t) // A service may set up its log after it has created a client.
	logger.Info("stopping")
	require.Empty(t, logged())
	logger.Warn("slow", zap.Int32("partition", 3), zap.Duration("after", time.Second))
	logger.Error("failed", zap.Error(errors.New("no answer")), zap.Error(nil))
	require.Contains(t, logged(), "level=WARN msg=slow logger=consumer group=billing partition=3 after=1s\n")
	require.Contains(t, logged(), `level=ERROR msg=failed logger=consumer group=billing error="no answer"`+"\n")
}

func TestDelayProducerWithNilLoggerWarnsThroughSlog(t *testing.T) {
	logged := captureSlog(t)
	withDelayProducer(t, func(t *testing.T, f *delayFixture) {
		f.connect()
		defer f.refuse("orders-delay", kerr.RequestTimedOut, kmsg.Produce)()
		require.Error(t, f.send("unanswered", 5*time.Second))
		require.Contains(t, logged(), `level=WARN msg="produce outcome unknown`)
	})
}

func TestRetryConsumerWithNilLoggerWarnsThroughSlog(t *testing.T) {
	logged := captureSlog(t)
	c, err := NewRetryConsumer(RetryConsumerOptions{
		Options:         Options{Brokers: testkafka.Fake(t, kfake.SeedTopics(1, "payments")).Addrs()},
		ConsumerOptions: retry.ConsumerOptions{Group: "billing", Topics: []string{"payments"}},
	}, succeed, nil, nil)
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx) }()
	warning := regexp.MustCompile(`level=WARN .* missing=payments-retry`)
	require.Eventually(t, func() bool { return warning.MatchString(logged()) }, time.Minute, 20*time.Millisecond)
	stop()
	require.NoError(t, <-done)
}

func TestSecurityWithNilLoggerWarnsThroughSlog(t *testing.T) {
	logged := captureSlog(t)
	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte("secret"), 0o600))
	b := testkafka.Fake(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "shop", "secret"), kfake.SeedTopics(1, "orders-delay"))
	security := NewSecurity(SecurityOptions{Mechanism: "plain", Username: "shop", PasswordFile: file}, nil)
	require.NoError(t, os.Remove(file))
	p, err := NewDelayProducer(Options{Brokers: b.Addrs(), Security: security}, zap.NewNop())
	require.NoError(t, err)
	defer p.Close(t.Context())
	require.NoError(t, p.SendAfter(t.Context(), "orders", time.Hour, Delayed{}))
	require.Regexp(t, "level=WARN .* logger=security", logged())
}
