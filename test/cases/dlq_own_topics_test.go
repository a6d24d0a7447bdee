package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter"
)

func TestDLQCoversOnlyTheSourcesOwnTopicsByDefault(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders", "orders-dlq", "payroll", "payroll-dlq")
	d.writeDeadLetters("orders", 1)
	d.writeDeadLetters("payroll", 2)
	d.filled(3) // as the default of 1.0.0 has left a store
	everything := "--set=dead_letters.topics=" + d.topic("*-dlq")
	// The source jobs-delay has no dead-letter topic yet.
	d.config = fmt.Sprintf("sources: [{topics: [%s, %s]}]\ndead_letters: {data_dir: %s}", d.topic("orders-delay"), d.topic("jobs-delay"), filepath.Dir(d.file))
	require.NoError(t, os.WriteFile(d.settings, []byte(d.testEnv.config(freeAddress(t), []string{d.config})), 0o600))
	d.writeDeadLetters("payroll", 1)
	d.writeDeadLetters("orders", 1)
	service := d.read()
	d.await(4)
	listed := func(flags ...string) int {
		var list deadletter.Listing
		require.Zero(t, d.ask(&list, append([]string{"list"}, flags...)...))
		return len(list.Incidents)
	}

	server := "--server=http://" + service.listen
	for _, way := range []string{server, "--server=", "--scan"} {
		require.Equal(t, 2, listed(way), way)
	}
	require.NotContains(t, d.fails("show", d.topic("payroll-dlq")+"/0/0", server), "IllegalStateException")
	require.Contains(t, d.fails("replay", d.topic("payroll-dlq"), "--yes"), "add it to dead_letters.topics")
	var done deadletter.Replay
	require.Zero(t, d.ask(&done, "replay", "--topic", "*", "--yes"))
	require.EqualValues(t, 2, done.Sent)
	require.Equal(t, 4, listed(everything, "--state", "open,replayed"), "the stored ones are kept, and the new one was not read")
}
