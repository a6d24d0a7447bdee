package command

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testcli"
)

func TestLogEntriesStayOnOneLine(t *testing.T) {
	for _, format := range []string{"json", "console"} {
		var b bytes.Buffer
		c := config.Default()
		c.Log.Format = format
		log, err := NewLogger(c, &b)
		require.NoError(t, err)

		log.Named("health").Warn("degraded", zap.String("detail", testcli.ControlText), zap.Error(errors.New(testcli.ControlText)), zap.Any("any", []string{testcli.ControlText}))

		testcli.RequirePrintable(t, strings.ReplaceAll(b.String(), "\t", " "))
		require.Equal(t, 1, strings.Count(b.String(), "\n"), format)
	}
}
