package deadletter

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview/mask"
)

func springLetter(offset int64, class, message, cause string) delay.Record {
	rec := delay.Record{Topic: "orders-dlq", Offset: offset, Timestamp: time.Now().UnixMilli()}
	for name, text := range map[string]string{
		"fqcn": class, "message": message,
		"stacktrace": listenerFailed + ": Listener failed\n\tat a.B.c(B.java:1)\nCaused by: " + cause + "\n\t... 10 more\n",
	} {
		rec.Headers = append(rec.Headers, delay.Header{Key: []byte("kafka_dlt-exception-" + name), Value: []byte(text)})
	}
	return rec
}

const listenerFailed = "org.springframework.kafka.listener.ListenerExecutionFailedException"

func TestErrorsAreGroupedByCauseInStackTrace(t *testing.T) {
	log := &fixedLog{end: 9}
	for n := range log.end {
		cause := []string{"java.net.SocketTimeoutException: no answer for order %d", "com.example.Refused: order %d has card=visa", "com.example.Refused: order %d is closed"}[n%3]
		log.records = append(log.records, springLetter(n, listenerFailed, "Listener failed", fmt.Sprintf(cause, 1000+n)))
	}
	names := []string{"card"}
	s := scanner(t, &fixedTopics{logs: map[string][]*fixedLog{"orders-dlq": {log}}}, func(o *ScanOptions) { o.Mask = names })
	ingested := map[GroupID]int64{}
	for n := range log.records {
		i := NewIncident(Log{Topic: "orders-dlq"}, &log.records[n])
		MaskIncident(mask.New(names), &i)
		ingested[i.Group]++
	}
	groups, err := s.Groups(t.Context(), Filter{}, nil)
	require.NoError(t, err)
	scanned, causes := map[GroupID]int64{}, []string{}
	for _, g := range groups {
		scanned[g.ID], causes = g.Count, append(causes, g.Class+": "+g.Pattern)
	}
	require.Equal(t, ingested, scanned)
	require.ElementsMatch(t, []string{
		"java.net.SocketTimeoutException: no answer for order <n>", "com.example.Refused: order <n> has card=***", "com.example.Refused: order <n> is closed",
	}, causes)
	for want, filters := range map[int64][]Filter{
		0: {{Text: "visa"}},
		3: {{Text: "no answer"}, {Classes: []string{"SocketTimeoutException"}}, {Groups: []GroupID{groups[0].ID}}},
		9: {{Text: "Listener failed"}},
	} {
		for _, f := range filters {
			n, err := s.Count(t.Context(), f)
			require.NoError(t, err)
			require.Equal(t, want, n, "%+v", f)
		}
	}
}

func TestSpringCauseHeaderDoesNotChangeErrorGroupID(t *testing.T) {
	for _, class := range []string{"java.lang.IllegalStateException", listenerFailed} {
		rec := springLetter(0, class, "Listener failed; no answer to payment-1", "java.io.IOException: broken pipe")
		released := Incident{Position: delay.Position{Topic: "orders-dlq"}, Class: class, Message: "Listener failed; no answer to payment-1"}
		want, _ := GroupOf(&released)
		require.Equal(t, want, NewIncident(Log{Topic: "orders-dlq"}, &rec).Group)
	}
}
