package cases

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/deadletter"
)

// export returns the lines of an export.
func (d *dlqCLI) export(flags ...string) []string {
	d.t.Helper()
	cmd := d.command(append([]string{"export"}, flags...)...)
	var said bytes.Buffer
	cmd.Stderr = &said
	out, err := cmd.Output()
	require.NoError(d.t, err, "export %v: %s", flags, &said)
	return strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
}

// countedDLQ returns commands on an embedded broker, and a function that returns the bytes fetched since its last call.
func countedDLQ(t *testing.T) (d *dlqCLI, fetched func() int) {
	if testing.Short() {
		t.Skip("exports megabytes")
	}
	b := testkafka.Fake(t, kfake.NumBrokers(1))
	counts := &testkafka.Service{}
	b.Proxy(0).Play(counts)
	before := 0
	return newDLQCLIOn(t, b), func() int {
		n := counts.Usage("").Bytes[kmsg.Fetch] - before
		before += n
		return n
	}
}

func numberedText(number int) []byte { return fmt.Appendf(nil, "%0300d", number) }

func TestExportReadsEachRecordAboutOnce(t *testing.T) {
	t.Parallel()
	const partitions, n = 4, 3000
	d, fetched := countedDLQ(t)
	d.createWith("dlq", partitions, nil)
	testkafka.NewWriter(t, d.broker).Write(d.spread("dlq", partitions, n, numberedText)...)
	d.filled(n)
	const size = n * 350

	for _, scan := range []bool{false, true} {
		t.Run(fmt.Sprint("scan=", scan), func(t *testing.T) {
			fetched()
			lines := d.export("--records", fmt.Sprint("--scan=", scan))
			require.Less(t, float64(fetched())/size, 3.0, "bytes read / size of the topic")
			require.Len(t, lines, n)
			seen := map[string]bool{}
			for i, line := range lines {
				var e deadletter.DetailView
				require.NoError(t, json.Unmarshal([]byte(line), &e))
				require.Equal(t, string(numberedText(int(number(t, e.Key.Text)))), e.Value.Text)
				require.True(t, scan || e.Key.Text == strconv.Itoa(n-1-i), "the store's export is newest first")
				seen[e.Key.Text] = true
			}
			require.Len(t, seen, n)
		})
	}
}

func TestScanExportWritesBeforeItHasReadTheTopic(t *testing.T) {
	t.Parallel()
	const n, size = 1000, 12_000
	d, fetched := countedDLQ(t)
	d.create("dlq")
	testkafka.NewWriter(t, d.broker).Write(d.spread("dlq", 1, n, func(int) []byte { return make([]byte, size) })...)

	require.Len(t, d.export("--scan", "--limit", "3"), 3)
	require.Less(t, fetched(), n*size/2)
}

func TestScanExportHasWhatTheStoreHas(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("gaps-dlq", "empty-dlq")
	d.createWith("wide-dlq", 9, nil)
	testkafka.ProduceTo(t, d.broker, d.spread("wide-dlq", 9, 250, numberedText)...)
	w := testkafka.NewTxnWriter(t, d.broker, d.topic("gaps-dlq"))
	for i, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryCommit, kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		w.Begin()
		w.Write(i)
		w.End(end)
	}
	testkafka.DeleteRecords(t, d.broker, d.topic("gaps-dlq"), 1)
	const n = 250 + 2
	d.filled(n)

	for format, lines := range map[string]int{"--output=json": n, "--output=csv": n + 1, "--records": n} {
		stored := d.export(format)
		require.Len(t, stored, lines)
		require.ElementsMatch(t, stored, d.export(format, "--scan"), format)
	}
}
