package deadletter_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestErrorsLikeTimeoutsAndOutagesAreClassedAsTemporary(t *testing.T) {
	for _, e := range [][2]string{
		{"java.net.SocketTimeoutException", "Read timed out"},
		{"java.util.concurrent.TimeoutException", ""},
		{"java.net.ConnectException", "Connection refused"},
		{"org.springframework.web.client.HttpServerErrorException$ServiceUnavailable", "503 Service Unavailable"},
		{"org.apache.kafka.common.errors.LeaderNotAvailableException", "There is no leader for this topic-partition"},
		{"org.springframework.dao.CannotAcquireLockException", "could not execute statement"},
		{"requests.exceptions.HTTPError", "503 Server Error: Service Unavailable for url: https://a/1"},
		{"AxiosError", "Request failed with status code 429"},
		{"AxiosError", "Request failed with status code <n> (status: 504)"},
		{"*net.OpError", "dial tcp 10.0.0.1:80: connect: connection refused"},
		{"*url.Error", `Get "https://a": context deadline exceeded`},
		{"*status.Error", "rpc error: code = Unavailable desc = closing"},
		{"psycopg2.errors.DeadlockDetected", "deadlock detected"},
		{"", "Error 1213 (40001): Deadlock found when trying to get lock; try restarting transaction"},
		{"", "HTTP/1.1 502"},
	} {
		require.True(t, deadletter.Temporary(e[0], e[1]), "%s", e)
	}
	for _, e := range [][2]string{
		{"java.lang.NullPointerException", `Cannot invoke "x.y()" because "z" is null`},
		{"com.fasterxml.jackson.databind.exc.MismatchedInputException", "Cannot construct instance"},
		{"AxiosError", "Request failed with status code 404"},
		{"*errors.errorString", "order 503 is not available in size 429"},
		{"KeyError", "'amount'"},
		{"", `duplicate key value violates unique constraint "a" (SQLSTATE 23505)`},
		{"", ""},
	} {
		require.False(t, deadletter.Temporary(e[0], e[1]), "%s", e)
	}
}

func tallies(pairs ...any) []deadletter.Tally {
	var ts []deadletter.Tally
	for i := 0; i < len(pairs); i += 2 {
		ts = append(ts, deadletter.Tally{Name: pairs[i].(string), Count: int64(pairs[i+1].(int))})
	}
	return ts
}

func TestDeadLetterStatsGiveAdviceOnMostCommonFailure(t *testing.T) {
	for name, tt := range map[string]struct {
		stats     deadletter.Stats
		temporary float64
		want      []string
	}{
		"temporary errors, all out of attempts": {
			deadletter.Stats{Total: 100, Classes: tallies("TimeoutException", 50, "ConnectException", 40, "NullPointerException", 10), Reasons: tallies("MAX_RETRY_EXCEEDED", 100)},
			0.9,
			[]string{"90 % of them are temporary errors that ran out of attempts: add attempts or lengthen the backoff"},
		},
		"most of them": {
			deadletter.Stats{Total: 100, Classes: tallies("TimeoutException", 70, "X", 30), Reasons: tallies("MAX_RETRY_EXCEEDED", 90, "NON_RETRYABLE", 10)},
			0.7,
			[]string{"at least 60 % of them are temporary errors that ran out of attempts: add attempts or lengthen the backoff"},
		},
		"too few that must be both": {
			deadletter.Stats{Total: 100, Classes: tallies("TimeoutException", 70, "X", 30), Reasons: tallies("MAX_RETRY_EXCEEDED", 70, "NON_RETRYABLE", 30)},
			0.7, nil,
		},
		"given up at once": {
			deadletter.Stats{Total: 10, Classes: tallies("TimeoutException", 6, "X", 4), Reasons: tallies("NON_RETRYABLE", 10)},
			0.6,
			[]string{"60 % of them are temporary errors that a consumer took for permanent: have it retry them"},
		},
		"by messages that a store knows": {
			deadletter.Stats{Total: 10, Temporary: 1, Classes: tallies("HTTPError", 10), Reasons: tallies("MAX_RETRY_EXCEEDED", 10)},
			1,
			[]string{"100 % of them are temporary errors that ran out of attempts: add attempts or lengthen the backoff"},
		},
		"unreadable": {
			deadletter.Stats{Total: 10, Classes: tallies("A", 5, "B", 5), Reasons: tallies("DESERIALIZE_FAILED", 2, "NON_RETRYABLE", 8)},
			0,
			[]string{"20 % of them could not be deserialized: fix the consumer or producer, then replay a few first"},
		},
		"refused": {
			deadletter.Stats{Total: 10, Classes: tallies("", 10), Reasons: tallies("UNKNOWN_TOPIC", 5, "NOT_AUTHORIZED", 5)},
			0,
			[]string{"100 % of them never reached a consumer: the target topic is missing or not allowed (see the detail in dlq show)"},
		},
		"malformed": {
			deadletter.Stats{Total: 10, Reasons: tallies("MALFORMED_HEADER", 10)},
			0,
			[]string{"100 % of them have malformed or out-of-range headers: fix their producer"},
		},
		"one class in one hour": {
			deadletter.Stats{Total: 1000, Classes: tallies("X", 999, "Y", 1), Hours: tallies("2026-12-17T09:00:00Z", 1, "2026-12-17T10:00:00Z", 999)},
			0,
			[]string{"99 % of them have one error class, X: begin there", "99 % of them were dead-lettered in the hour from 2026-12-17T10:00:00Z: check for an outage or a deployment"},
		},
		"too few to say anything": {
			deadletter.Stats{Total: 9, Classes: tallies("TimeoutException", 9), Reasons: tallies("MAX_RETRY_EXCEEDED", 9)}, 1, nil,
		},
		"none": {},
	} {
		t.Run(name, func(t *testing.T) {
			tt.stats.Judge()
			require.InDelta(t, tt.temporary, tt.stats.Temporary, 1e-9)
			require.Equal(t, tt.want, tt.stats.Advice)
		})
	}
}
