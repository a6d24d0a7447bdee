package cases

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDLQNamesTheStoredTopicsThatItLeavesOut(t *testing.T) {
	t.Parallel()
	d := newDLQCLI(t)
	d.create("orders", "orders-dlq", "invoices", "invoices-dlq")
	d.writeDeadLetters("orders", 1)
	d.writeDeadLetters("invoices", 1)
	d.filled(2) // as the default of 1.0.0 has left a store
	d.config = fmt.Sprintf("sources: [{topics: [%s]}]\ndead_letters: {data_dir: %s}", d.topic("orders-delay"), filepath.Dir(d.file))
	require.NoError(t, os.WriteFile(d.settings, []byte(d.testEnv.config(freeAddress(t), []string{d.config})), 0o600))
	service := d.read()
	said := func(args ...string) string {
		out, _ := d.command(args...).CombinedOutput() // The exit code is not the point.
		return string(out)
	}

	warning := "open dead letters of " + d.topic("invoices-dlq")
	for _, way := range []string{"--server=http://" + service.listen, "--server="} {
		require.Contains(t, said("discard", "--since", "1w", "--dry-run", way), warning)
		require.Contains(t, said("list", d.topic("invoices-dlq"), way), warning)
		require.Contains(t, said("show", d.topic("invoices-dlq")+"/0/0", way), warning)
		require.NotContains(t, said("list", way), warning)
	}
}
