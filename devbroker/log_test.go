package devbroker

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
)

func TestSlowTransactionIsNoWarning(t *testing.T) {
	core, logs := observer.New(zap.WarnLevel)
	l := logger{zap.New(core)}

	l.Logf(kfake.LogLevelWarn, "txn: EndTxn slow pid=%d", 1)
	require.Zero(t, logs.Len())
	l.Logf(kfake.LogLevelWarn, "write failed")
	require.Equal(t, 1, logs.Len())
}
