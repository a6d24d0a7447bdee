package docs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// otherPartitioner matches a line that creates a producer whose default partitioner is not murmur2: kcat,
// confluent-kafka for Python or .NET, or sarama.
var otherPartitioner = regexp.MustCompile(`\b(kcat|kafkacat)\b.* -P\b|= (confluent_kafka\.)?Producer\(|new ProducerBuilder<|sarama\.New(Sync|Async)Producer\(`)

// TestExamplesUseMurmur2Partitioner keeps every printed producer on murmur2, so that one example can cancel another's record.
func TestExamplesUseMurmur2Partitioner(t *testing.T) {
	repo, examples := load(t, os.DirFS("../..")), 0
	for name, text := range repo.text {
		if strings.HasSuffix(name, "_test.go") || strings.HasPrefix(name, "bench/") {
			continue
		}
		for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", " ")) {
			if (strings.Contains(line, "Producer") || strings.Contains(line, "cat ")) && otherPartitioner.MatchString(line) {
				examples++
				require.Contains(t, strings.ToLower(line), "murmur2", "%s: set partitioner=murmur2_random", name)
			}
		}
	}
	require.GreaterOrEqual(t, examples, 5, "the pattern no longer finds the kcat examples")
}
