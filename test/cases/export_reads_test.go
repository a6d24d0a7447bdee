package cases

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
)

func TestExportThroughServerReadsNoBatchForEachRecord(t *testing.T) {
	t.Parallel()
	const n, size = 1200, 5000 // More than one answer holds, by number and by bytes.
	d, fetched := countedDLQ(t)
	d.createWith("dlq", 2, nil)
	testkafka.NewWriter(t, d.broker).Write(d.spread("dlq", 2, n, func(i int) []byte { return fmt.Appendf(nil, "%0*d", size, i) })...)
	server := &url.URL{Scheme: "http", Host: d.read().listen}
	d.await(n)
	want := d.export("--records")

	fetched()
	require.Equal(t, want, d.export("--records", "--server", server.String()))
	require.Less(t, float64(fetched())/(n*size), 4.0, "bytes read / size of the topic")
}

func TestPendingExportReadsEachRecordAboutTwice(t *testing.T) {
	t.Parallel()
	const partitions, n = 4, 3000
	d, fetched := countedDLQ(t)
	d.createWith("delay", partitions, nil)
	records := d.spread("delay", partitions, n, numberedText)
	for _, r := range records {
		r.Headers = d.later("a", 3_600_000).Headers
	}
	testkafka.NewWriter(t, d.broker).Write(records...)

	fetched()
	out, code := d.expiryCLI()("pending", "export", "--records")

	require.Zero(t, code, out)
	require.Less(t, float64(fetched())/(n*400), 4.0, "bytes read / size of the topic")
	seen := map[string]bool{}
	for _, line := range strings.SplitN(out, "\n", n+1)[:n] {
		var e pending.Exported
		require.NoError(t, json.Unmarshal([]byte(line), &e))
		require.Equal(t, string(numberedText(int(number(t, e.Key.Text)))), e.Value.Text)
		seen[e.Key.Text] = true
	}
	require.Len(t, seen, n)
}
