package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestF169SearchForNumberNamesTheBinaryKeyThatExists(t *testing.T) {
	t.Parallel()
	d := newDLQEnv(t, "enabled: true", "mask: [card]")
	d.create("delay", "a", "dlq", "a-dlq")
	// The mask hides a key whose schema id is in a header.
	hidden := []kgo.RecordHeader{text("__key_schema_id", "\x00\x00\x00\x00\x07")}
	for _, r := range []kgo.Record{
		{Key: []byte("\x00\x00\x00\x00\x00\x00\x12\x67")},
		{Key: []byte("\x00\x00\x12\x68")},
		{Key: []byte("\x00\x00\x00\x00\x00\x00\x12\x69"), Headers: hidden},
	} {
		timer := d.later("a", 3_600_000)
		timer.Key = r.Key
		timer.Headers = append(timer.Headers, r.Headers...)
		d.produce(timer, &kgo.Record{Topic: d.topic("a-dlq"), Key: r.Key, Headers: append(r.Headers, text("original-topic", d.topic("a")))})
	}
	s := d.withConfig(d.start(d.config), d.config)
	d.await(3)

	for _, command := range [][]string{
		{"history"}, {"pending", "list"}, {"pending", "cancel", "--yes"}, {"dlq", "list"}, {"dlq", "list", "--scan"}, {"dlq", "discard", "--yes"},
	} {
		search := func(key string) string {
			stdout, stderr, _ := s.run(append(command, "--key", key)...)
			return stdout + stderr
		}
		require.Contains(t, search("4711"), "hex:0000000000001267", command)
		require.Contains(t, search("4712"), "hex:00001268", command)
		require.NotContains(t, search("4713"), "hex:", "%s: that key is masked", command)
		require.NotContains(t, search("4714"), "hex:", "%s: no record has that key", command)
	}
	require.Contains(t, s.ok("pending", "cancel", "--key", "hex:0000000000001267", "--yes"), "1 cancelled")
}
