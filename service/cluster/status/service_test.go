package status

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest/observer"

	"delay-scheduler/config"
	"delay-scheduler/delay"
	"delay-scheduler/internal/kafkaio"
	"delay-scheduler/internal/kafkaio/kafkaadmin"
	"delay-scheduler/internal/offset"
)

func service(process string) *Report {
	return &Report{Group: "g", Process: process, Host: process, DLQOnly: true, DeadLetters: &DeadLetters{}}
}

func TestDeadDLQServiceIsListedUntilAnotherProcessTakesOver(t *testing.T) {
	for name, end := range map[string]func(w *world, member *Report){
		"another service": func(w *world, _ *Report) { w.send(service("new")) },
		"a clean stop":    func(w *world, _ *Report) { w.send(&Report{Group: "g", Process: "new", DLQOnly: true, Stopped: true}) },
		"a member": func(w *world, member *Report) {
			member.DeadLetters = &DeadLetters{}
			w.send(member)
		},
		"retention": func(*world, *Report) { pass(historyFor) },
	} {
		twoMembers(t, func(w *world, a, _ *Report) {
			w.send(service("old"))
			require.False(t, w.view().Member("old").Down)
			pass(50 * time.Minute)
			w.send(a)
			require.True(t, w.view().Member("old").Down)
			end(w, a)
			require.Nil(t, w.view().Member("old"), name)
		})
	}
}

// storedLog is a status topic that counts the records read from it.
type storedLog struct {
	records []delay.Record
	read    int
}

func (l *storedLog) Recall(_ string, _ int32, _ offset.TopicID, ranges []kafkaio.Range) kafkaio.Stream {
	records := l.records[ranges[0].From:ranges[0].Below]
	l.read += len(records)
	stream := make(slowLog, 1)
	stream <- kafkaio.Batch{Records: records}
	close(stream)
	return stream
}

func TestNewReaderFindsDLQServiceThatDiedLongAgo(t *testing.T) {
	twoMembers(t, func(w *world, a, _ *Report) {
		const reports = 1000
		var log storedLog
		member := encode(t, a)
		for i := range int64(reports) {
			log.records = append(log.records, delay.Record{Offset: i, Timestamp: time.Now().Add(w.skew).UnixMilli(), AppendTime: true, Value: member})
			pass(Interval)
		}
		log.records[590].Value = encode(t, service("replaced"))
		log.records[600].Value = encode(t, service("dead"))
		reader := watch{config: config.Default(), recentOnly: true}
		require.NoError(t, reader.load(w.t.Context(), &log, newInbox("g", reports), kafkaadmin.Bounds{End: reports}))
		w.inbox = reader.inbox
		v := w.view()
		require.Len(t, v.Services, 1)
		require.True(t, v.Member("dead").Down)
		require.Less(t, log.read, reports/2, "the search ends at the last report")
	})
}

func TestFailedProcessReportsNoCleanStop(t *testing.T) {
	withWriter(t, func(f *fake, w *Writer, _ *observer.ObservedLogs, stop func()) {
		pass(Interval)
		w.OmitStop()
		stop()
		require.False(t, f.written[len(f.written)-1].Stopped)
	})
}
