package app

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/cluster/preflight"
)

func TestCheckListsRecordsThatRollbackWouldDrop(t *testing.T) {
	b := testkafka.Fake(t)
	base, c := planned(t, b, 24*time.Hour)
	c.Sources[0].Names, c.Commit.Interval = "key", 20*time.Millisecond
	write := func(header, value string) {
		for _, key := range []string{"ann", "bob"} {
			r := &kgo.Record{Topic: base + "-delay", Key: []byte(key), Headers: []kgo.RecordHeader{{Key: header, Value: []byte(value)}}}
			if header == "delay-name" {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: "target-topic", Value: []byte(base)}, kgo.RecordHeader{Key: "delay-ms", Value: []byte("3600000")})
			}
			testkafka.ProduceTo(t, b, r)
		}
	}
	await := func(want preflight.Severity) (f preflight.Finding) {
		t.Helper()
		require.Eventually(t, func() bool {
			f = about(findingsOf(t, c), preflight.IDRollbackNames, c.Group.ID)
			return f.Severity == want
		}, waitLimit, 50*time.Millisecond)
		return f
	}
	r := run(t, c)
	write("delay-name", "reminder")
	require.Contains(t, await(preflight.Pass).Found, "would drop the pending records of "+base+"-delay/0")
	write("delay-cancel", "reminder")
	await("")
	r.shutDown()
}
