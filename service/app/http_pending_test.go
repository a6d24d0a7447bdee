package app

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/config"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
	"delay-scheduler/service/targets"
)

// callAPI posts the body, or gets the path if there is none.
func callAPI[T any](r *running, path, body string) (answer T) {
	r.t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	req, err := http.NewRequestWithContext(r.t.Context(), method, "http://"+r.Address()+path, strings.NewReader(body))
	require.NoError(r.t, err)
	req.Header.Set("Authorization", "Bearer secret")
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	require.NoError(r.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(r.t, err)
	require.Equal(r.t, http.StatusOK, resp.StatusCode, "%s", text)
	require.NoError(r.t, json.Unmarshal(text, &answer))
	return answer
}

func TestHTTPAPICancelsRecordAndPausesTarget(t *testing.T) {
	t.Parallel()
	testkafka.Each(t, func(t *testing.T, b testkafka.Broker) {
		base, c := planned(t, b, time.Hour)
		c.HTTP.Token = "secret"
		r := run(t, c)
		r.awaitReady()
		paused := callAPI[targets.Change](r, "/v1/targets/"+base+"/pause", `{"by": "anna", "wait": "1m"}`)
		require.True(t, paused.InEffect, "%+v", paused)
		require.True(t, callAPI[targets.List](r, "/v1/targets", "").Targets[0].Paused)

		// Both records are due and in one partition, so "paid" would be delivered first if it were not cancelled.
		for _, key := range []string{"paid", "unpaid"} {
			testkafka.ProduceTo(t, b, &kgo.Record{Topic: base + "-delay", Key: []byte(key), Headers: []kgo.RecordHeader{
				{Key: "target-topic", Value: []byte(base)}, {Key: "delay-ms", Value: []byte("0")}, {Key: "delay-name", Value: []byte("close-" + key)},
			}})
		}
		r.awaitLimited(base, 2)
		delivered := func() int64 {
			ends, err := testkafka.Admin(t, b).ListEndOffsets(t.Context(), base)
			require.NoError(t, err)
			return ends[base][0].Offset + ends[base][1].Offset
		}
		require.Zero(t, delivered())

		// Wait for the first commit: a cancel can be confirmed only once the scheduler has seen that no member runs an old
		// release.
		require.Eventually(t, func() bool { return testkafka.Committed(t, b, c.Group.ID, base+"-delay")[0].Metadata != "" }, waitLimit, 10*time.Millisecond)
		found := callAPI[pending.Listing](r, "/v1/pending?key=paid", "").Records
		require.Len(t, found, 1)
		sum := callAPI[pending.Summary](r, "/v1/pending/cancel", fmt.Sprintf(`{"by": "anna", "positions": [%q]}`, found[0].Position))
		require.Equal(t, map[pending.Outcome]int64{pending.Cancelled: 1}, sum.Outcomes)

		require.True(t, callAPI[targets.Change](r, "/v1/targets/"+base+"/resume", `{"by": "anna", "wait": "1m"}`).InEffect)
		require.Equal(t, "unpaid", string(testkafka.ReadAll(t, b, base, 1, waitLimit)[0].Key))
		r.shutDown()
		require.EqualValues(t, 1, delivered())
	})
}

func TestPendingAPIErrorsAreJSON(t *testing.T) {
	r := withoutBroker(t, func(c *config.Config) { c.HTTP.Token = "secret" })
	for _, path := range []string{"/v1/pending", "/v1/pending/stats", "/v1/targets", "/v1/openapi.yaml"} {
		_, body := ask(t, http.DefaultClient, "http://"+r.Address()+path, "")
		require.Contains(t, body, `"code": "token"`, path)
		_, body = ask(t, http.DefaultClient, "http://"+r.Address()+path+"/nothing", "Bearer secret")
		require.Contains(t, body, `"code": "path"`, path)
	}
}
