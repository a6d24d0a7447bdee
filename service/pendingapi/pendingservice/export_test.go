package pendingservice

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/service/pending"
)

type oneExport struct{ Pending }

func (oneExport) Close() {}

func (oneExport) Export(_ context.Context, _ pending.ExportQuery, take func(*pending.Exported) error, _ pending.OnRead) (pending.Basis, error) {
	return pending.Basis{}, take(&pending.Exported{Record: pending.Record{Key: new("ada"), Name: "ada", Size: 7}})
}

func TestUntrustedCallerExportsNoRecordData(t *testing.T) {
	s := New(config.Default(), zap.NewNop())
	s.OpenPending = func(*zap.Logger) (Pending, error) { return oneExport{}, nil }
	var lines []any
	write := func(line any) error {
		lines = append(lines, line)
		return nil
	}

	require.ErrorIs(t, s.Export(t.Context(), Caller{}, pending.ExportQuery{Records: true}, write), ErrUntrusted)
	require.ErrorIs(t, s.Export(t.Context(), Caller{}, pending.ExportQuery{Filter: pending.Filter{Key: []byte("ada")}}, write), ErrUntrusted)
	require.NoError(t, s.Export(t.Context(), Caller{}, pending.ExportQuery{}, write))

	require.Equal(t, []any{pending.Record{Key: new("***"), KeyEncoding: Withheld, Size: 7}}, lines)
}
