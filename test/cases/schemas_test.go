package cases

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"delay-scheduler/internal/testing/testregistry"
)

const (
	cardSchema  = `{"type":"record","name":"Payment","fields":[{"name":"amount","type":"long"},{"name":"card","type":"string"}]}`
	cardPayload = "\x54\x12secret-42" // 16 bytes with its prefix, like a UUID
)

// withConfig returns a searcher whose commands have their own configuration.
func (d *dlqEnv) withConfig(p *process, extra ...string) *searcher {
	s := &searcher{process: p, file: filepath.Join(d.t.TempDir(), "cli.yaml")}
	require.NoError(d.t, os.WriteFile(s.file, []byte(d.testEnv.config(p.listen, extra)), 0o600))
	return s
}

func TestDecodedAvroIsSearchableExceptMaskedFields(t *testing.T) {
	t.Parallel()
	r, d := testregistry.Start(t), newDLQEnv(t, "enabled: true")
	id := r.Add(t, "payment", sr.Schema{Schema: cardSchema})
	framed := testregistry.Frame(id, []byte(cardPayload))
	name := testregistry.Frame(r.Add(t, "name", sr.Schema{Schema: `"string"`}), []byte("\x0eorder-1"))
	d.create("delay", "a", "dlq")
	var records []*kgo.Record
	for _, wait := range []string{"soon", "3600000"} { // three dead letters and three pending records
		for n, data := range [][2][]byte{{framed, framed}, {[]byte(cardPayload), []byte(cardPayload)}, {name, append(framed[:16:16], 0)}} {
			rec := d.record("delay", "a", text("delay-ms", wait))
			if rec.Key, rec.Value = data[0], data[1]; n == 1 {
				rec.Headers = append(rec.Headers, text("__key_schema_id", string(framed[:5])), text("__value_schema_id", string(framed[:5])))
			}
			records = append(records, rec)
		}
	}
	d.produce(records...)
	registry, mask := fmt.Sprintf("schema_registry: {url: %q, timeout: 10s}", r.URL), d.config+"  mask: [card]\n"
	p := d.start(mask, registry)
	d.await(3)
	d.awaitCommitSum(3)
	require.Zero(t, r.Requests(), "forwarding and ingest")
	masked, open, plain := d.withConfig(p, mask, registry), d.withConfig(p, d.config, registry), d.withConfig(p, d.config)
	dead, waiting := d.topic("dlq")+"/0/", d.topic("delay")+"/0/"

	for _, args := range [][]string{
		{"dlq", "show", dead + "0"},
		{"dlq", "show", dead + "1", "--scan"},
		{"pending", "show", waiting + "3"},
		{"pending", "show", waiting + "4", "-o", "json"},
		{"dlq", "list"},
		{"dlq", "list", "--scan", "-o", "json"},
		{"dlq", "export", "--records"},
		{"pending", "list"},
		{"pending", "list", "-o", "json"},
	} {
		out := masked.ok(args...)
		require.Regexp(t, `amount\\?": ?42`, out, args)
		// These are the card as text, in hexadecimal, and in Base64 with and without the prefix.
		require.NotRegexp(t, "secret|"+hex.EncodeToString([]byte("secret"))+"|c2VjcmV0|NlY3JldC|zZWNyZX", out, args)
	}
	broken := masked.ok("dlq", "show", dead+"2")
	require.Contains(t, broken, "1 bytes are left over")
	require.Contains(t, broken, "<withheld")
	require.NotContains(t, broken, "secret")
	require.Regexp(t, `schema 1, not decoded: no registry is configured(?s:.*)00 00 00 00 01 54 .*\|\.\.\.\.\.T\.secret-42\|`, plain.ok("dlq", "show", dead+"0", "--scan"))
	masked.says("/ui/pending", `{"amount":42,"card":"***"}`)
	masked.says("/v1/pending", `"key_json"`)
	masked.says("/ui/pending-record?at="+waiting+"3", `"card": "***"`)
	masked.says("/ui/dead-letters-record?at="+dead+"1", `"card": "***"`)
	masked.says("/v1/pending/"+waiting+"4", `"schema_name"`)
	masked.says("/v1/dead-letters/incidents/"+dead+"0/record", `"schema_name"`)

	finds := func(s *searcher, want int, args ...string) {
		t.Helper()
		out := s.ok(append(args, "-o", "json")...)
		require.Equal(t, want, strings.Count(out, `"position"`), "%v: %s", args, out)
	}
	for _, c := range []struct {
		flag, text   string
		open, masked int
	}{
		{"--payload", `"amount":42`, 2, 2},
		{"--payload", `"amount": 42`, 2, 2},
		{"--payload", "secret", 3, 0},
		{"--payload", `"card": "secret`, 2, 0},
		{"--key", `{"card":"secret-42", "amount":42}`, 2, 0},
		{"--key", `"order-1"`, 1, 1},
		{"--key", "hex:" + hex.EncodeToString(name), 1, 1},
	} {
		finds(open, c.open, "dlq", "list", "--scan", c.flag, c.text)
		finds(masked, c.masked, "dlq", "list", "--scan", c.flag, c.text)
	}
	finds(masked, 1, "pending", "list", "--key", `"order-1"`)
	require.Regexp(t, `pass +schema_registry`, stdoutOf(open.run("check", "--all")))
}

func stdoutOf(stdout, _ string, _ int) string { return stdout }

func TestHungSchemaRegistryDelaysNoDelivery(t *testing.T) {
	t.Parallel()
	r, d := testregistry.Start(t), newDLQEnv(t, "enabled: true")
	r.Hang(true)
	framed := testregistry.Frame(1, []byte(cardPayload))
	d.create("delay", "a", "dlq")
	sent, dead := d.later("a", 0), d.record("delay", "a", text("delay-ms", "soon"))
	sent.Key, sent.Value, dead.Key, dead.Value = framed, framed, framed, framed
	d.produce(sent, dead)
	registry := fmt.Sprintf("schema_registry: {url: %q, timeout: 100ms}", r.URL)
	s := d.withConfig(d.start(d.config, registry), d.config, registry)
	d.await(1)
	at := d.topic("dlq") + "/0/0"
	s.ok("dlq", "replay", at, "--to", d.topic("a"), "-y")
	s.ok("dlq", "replay", at, "--scan", "--again", "--to", d.topic("a"), "-y")
	for _, rec := range d.arrived("a", 3, waitTimeout) {
		require.Equal(t, [][]byte{framed, framed}, [][]byte{rec.Key, rec.Value})
	}
	require.Zero(t, r.Requests())

	require.Contains(t, s.ok("dlq", "show", at), "not decoded: the Schema Registry is unavailable")
	for _, search := range [][]string{{"list", "--scan", "--payload", "amount"}, {"reopen", "--field", "amount=42", "-y"}} {
		out, failure, code := s.run(append([]string{"dlq"}, search...)...)
		require.Equal(t, 1, code, out)
		require.Contains(t, failure, "the Schema Registry is unavailable")
	}
	require.Contains(t, s.ok("dlq", "list", "--scan", "--payload", "secret"), at)
	require.Regexp(t, `warn +schema_registry`, stdoutOf(s.run("check")))
}
