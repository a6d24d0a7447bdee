package runner

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"delay-scheduler/internal/cron/spec"
	"delay-scheduler/internal/kafkaio"
)

// limitedSession rejects commit metadata above a limit.
type limitedSession struct {
	kafkaio.Session
	limit, rejected int
	stored          string
}

func (s *limitedSession) Commit(commits []kafkaio.Commit) {
	if len(commits[0].Metadata) > s.limit {
		s.rejected++
		commits[0].Done(kafkaio.ErrMetadataTooLarge)
		return
	}
	s.stored = commits[0].Metadata
	commits[0].Done(nil)
}

func TestScheduleCommitFitsMetadataLimit(t *testing.T) {
	full := spec.WrittenRuns{
		TopicID: "AAAAAAAAAAAAAAAAAAAAAA", Began: epoch, Time: epoch, Writing: epoch, Gap: &spec.Gap{From: epoch, To: epoch},
		Step:      &spec.Step{Until: epoch + 1, Hash: math.MaxUint64, Missed: true},
		Downtimes: slices.Repeat([]spec.Downtime{{From: epoch, To: epoch}}, spec.MaxDowntimes),
		Refusals:  spec.Refusals{MaxCount: modelLimits.MaxCount, MaxBytes: int64(modelLimits.MaxBytes)},
	}
	for i := range int64(64) {
		full.Refusals.Ranges = append(full.Refusals.Ranges, [2]int64{1e6 + 2*i, 1e6 + 2*i})
	}
	for name, tt := range map[string]struct{ configured, broker, rejected, refusals int }{
		"default":        {4096, 4096, 0, 64},
		"Event Hubs":     {1024, 1024, 0, 40},
		"lowest":         {256, 256, 0, 0},
		"not configured": {4096, 1024, 2, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				session := &limitedSession{limit: tt.broker}
				p := &partition{
					clients: &clients{limits: modelLimits, clock: &clock{local: func() time.Time { return time.UnixMilli(epoch) }}, producer: &fakeCluster{}, metrics: newMetrics()},
					log:     zap.NewNop(), session: session, limit: metadataLimit{bytes: tt.configured},
				}
				p.reset(full, 0)

				require.NoError(t, p.write(t.Context(), batch{}))

				require.Equal(t, tt.rejected, session.rejected)
				stored, err := spec.ReadProgress(session.stored, full.TopicID)
				require.NoError(t, err)
				require.Zero(t, stored.Compare(&full))
				require.Equal(t, full.Gap, stored.Gap)
				kept := stored.Refusals.Ranges
				require.GreaterOrEqual(t, len(kept), tt.refusals)
				require.True(t, slices.Equal(full.Refusals.Ranges[64-len(kept):], kept), "the latest are kept")
				require.True(t, p.continues(kafkaio.Claim{Metadata: session.stored}))
			})
		})
	}
}
