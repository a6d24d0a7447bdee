package pendingapi

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"go.uber.org/zap"

	"delay-scheduler/config"
	"delay-scheduler/internal/offset"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/setup"
	"delay-scheduler/service/pending"
)

// commitProgress writes a commit, and a progress record which says that the second of two source records is complete.
func (f *fixture) commitProgress(c *config.Config) {
	log, err := setup.ProgressLog(c, setup.Cluster(c, zap.NewNop()), nil)
	require.NoError(f.t, err)
	defer log.Close()
	tracker := offset.New(offset.Options{})
	tracker.Read(0, 0, 7, false)
	tracker.Advance(2)
	j := tracker.Journal()
	j.NextWrite(4096, 0, time.Hour)
	w := j.WriteNow(4096, 0)
	require.NoError(f.t, w.Run(f.t.Context(), log, "orders-delay", 0))
	j.Finish(w)
	e, _ := j.Encode(4096, nil, 0)
	commits := kadm.Offsets{}
	commits.Add(kadm.Offset{Topic: "orders-delay", At: e.Offset, Metadata: e.Metadata, LeaderEpoch: -1})
	require.NoError(f.t, testkafka.Admin(f.t, f.broker).CommitAllOffsets(f.t.Context(), c.Group.ID, commits))
}

func TestDeliveryStateIsUnknownIfProgressRecordIsDeleted(t *testing.T) {
	for _, cached := range []bool{false, true} {
		f, c := serve(t, admits), config.Default()
		c.Kafka.Brokers = f.broker.Addrs()
		f.broker.CreateTopic(c.ProgressTopic(), 1, nil)
		f.produce(order("a", "a"), order("b", "b"))
		f.commitProgress(c)
		if cached {
			require.Len(t, ok[pending.Listing](f, "GET /pending").Records, 1)
		}
		testkafka.DeleteRecords(t, f.broker, c.ProgressTopic(), 1)

		stats := ok[pending.Stats](f, "GET /pending/stats")

		if cached {
			require.Equal(t, []int64{1, 0}, []int64{stats.Pending, stats.Unknown})
			continue
		}
		require.Equal(t, []int64{0, 2}, []int64{stats.Pending, stats.Unknown})
		require.Equal(t, pending.StateUnknown, ok[pending.Listing](f, "GET /pending").Records[0].State)
		f.refused(`POST /pending/release {"by": "anna", "all": true}`, 409, "progress", "writes its progress again")
	}
}
