package cases

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/internal/testing/testregistry"
)

func TestF89CancelByDecodedKeyCountsKeysThatItCannotRead(t *testing.T) {
	t.Parallel()
	r, d := testregistry.Start(t), newDLQEnv(t)
	d.create("delay", "a", "dlq")
	const order = "\x0eorder-1"
	confluent, apicurio := d.later("a", 3_600_000), d.later("a", 3_600_000)
	confluent.Key = testregistry.Frame(r.Add(t, "name", sr.Schema{Schema: `"string"`}), []byte(order))
	apicurio.Key = []byte("\x00\x00\x00\x00\x00\x00\x00\x00\x01" + order)
	d.produce(confluent, apicurio)
	registry := fmt.Sprintf("schema_registry: {url: %q, timeout: 10s}", r.URL)
	s := d.withConfig(d.start(registry), registry)

	const warning = `could\s+not\s+read\s+1\s+of\s+the\s+keys(?s:.*)Apicurio`
	require.Regexp(t, warning, s.ok("pending", "list", "--key", `"order-1"`))
	stdout, stderr, code := s.run("pending", "cancel", "--key", `"order-1"`, "--yes")
	require.Zero(t, code, stdout+stderr)
	require.Regexp(t, warning, stdout+stderr)
	out := s.ok("pending", "list", "--key", `"order-1"`, "-o", "json")
	require.Contains(t, out, `"reason": "not_pending"`, stdout+stderr)
}
