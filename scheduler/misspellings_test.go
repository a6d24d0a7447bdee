package scheduler

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/delay"
	"delay-scheduler/internal/figures"
)

func TestMisspeltHeaderIsReportedAndChangesNoDelivery(t *testing.T) {
	withHarness(t, func(t *testing.T, w *harness) {
		core, logs := observer.New(zap.WarnLevel)
		w.logger = zap.New(core)
		w.start()
		send := func(more ...delay.Header) {
			w.topic.put(append(more, header("target-topic", "a"), header("delay-ms", "100"))...)
			w.after(time.Second)
		}
		send(delay.Header{Key: []byte("delay_name")})
		send(header("delay-name", "n"))
		require.Empty(t, w.s.Misspellings())

		send(header("delay_name", "n"), header("delay-expire-at", "1"))
		send(header("Delay-Name", "n"))
		require.Equal(t, []int64{0, 1, 2, 3}, w.out.offsets())
		require.Equal(t, []figures.Misspelling{
			{Topic: "a-delay", Offset: 2, Header: "delay-expire-at", Meant: "delay-expires-at"},
			{Topic: "a-delay", Offset: 2, Header: "delay_name", Meant: "delay-name"},
		}, w.s.Misspellings())
		require.InDelta(t, 3, w.count(w.s.metrics.misspelt), 0)
		require.Equal(t, 2, logs.FilterMessageSnippet("misspelt").Len())
		require.Empty(t, w.s.Troubles())

		w.after(misspeltLogEvery)
		send(header("delay_name", "n"))
		require.Equal(t, 3, logs.FilterMessageSnippet("misspelt").Len())
		w.after(misspeltFor)
		require.Empty(t, w.s.Misspellings())
	})
}
