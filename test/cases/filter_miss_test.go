package cases

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestFilterByContentNeverMissesInSilence(t *testing.T) {
	t.Parallel()
	const uuid = "AAB3F2C1-7D4E-4A9B-8C21-5E6F7A8B9C0D"
	d := newDLQEnv(t, "enabled: true", "mask: [card]")
	d.create("delay", "a", "dlq", "a-dlq")
	for _, value := range []string{
		`{"tenant": "acme", "name": "M\u00fcller", "customer": {"id": "` + uuid + `"}}`,
		`{"tenant":"other","currency":"EUR","card":{"number":"4242"}}`,
	} {
		timer := d.later("a", 3_600_000)
		timer.Value = []byte(value)
		d.produce(timer, &kgo.Record{Topic: d.topic("a-dlq"), Value: timer.Value, Headers: []kgo.RecordHeader{text("original-topic", d.topic("a"))}})
	}
	s := d.withConfig(d.start(d.config), d.config)
	d.await(2)

	for _, c := range []struct {
		name, flag, value string
		code              int
		want              string // empty: one record is found
	}{
		{"uuid", "--field", "customer.id=" + uuid, 0, ""},
		{"encoded", "--field", "customer.id=AAAAAAcGc21z", 2, "dead_letters.mask hides"},
		{"escaped", "--payload", "Müller", 0, ""},
		{"compact", "--payload", `"currency": "EUR"`, 0, ""},
		{"typo", "--field", "tennant=acme", 0, `Searched 2 .*None has a value at the path "tennant". A similar one is "tenant"`},
		{"exclusion", "--header", "tenant!=acme", 2, "cannot exclude"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, command := range [][]string{{"dlq", "list"}, {"dlq", "list", "--scan"}, {"pending", "list"}} {
				stdout, stderr, code := s.run(append(command, c.flag, c.value)...)
				want := c.want
				if want == "" {
					want = `(dlq|delay)/0/[01] `
				}
				require.Regexp(t, want, stdout+stderr, command)
				require.Equal(t, c.code, code, command)
			}
		})
	}
	for _, command := range [][]string{{"dlq", "discard", "--yes"}, {"pending", "cancel", "--yes"}, {"pending", "stats"}} {
		stdout, stderr, _ := s.run(append(command, "--field", "tennant=acme")...)
		require.Regexp(t, `similar\s+one\s+is\s+"tenant"`, stdout+stderr, command)
	}
}
