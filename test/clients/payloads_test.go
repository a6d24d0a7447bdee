//go:build clients

package clients

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	protocol "delay-scheduler/delay"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/internal/testing/testproc"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/recordview/schemaregistry"
)

var avroWriterJars = []string{
	"org.apache.avro:avro:1.12.2", "org.apache.kafka:connect-api:4.1.1", "io.apicurio:apicurio-registry-serdes-avro-serde:2.6.8.Final",
}

func registryClient(t *testing.T) (*testregistry.Registry, *schemaregistry.Client) {
	r := testregistry.Start(t)
	c, err := schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}, Timeout: time.Minute})
	require.NoError(t, err)
	return r, c
}

// printedRows runs a program that prints one JSON value on each line.
func printedRows[Row any](t *testing.T, program string, args ...string) (rows []Row) {
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, stderr.String())
	for line := range bytes.Lines(out) {
		var row Row
		require.NoError(t, json.Unmarshal(line, &row), "%s", line)
		rows = append(rows, row)
	}
	return rows
}

func TestJavaAvroWritersAreDecodedOrNamed(t *testing.T) {
	cache, err := os.UserCacheDir()
	require.NoError(t, err)
	jars := filepath.Join(cache, "delay-scheduler", "clients", "avro-writers")
	output, err := exec.Command("./jars.sh", append([]string{jars}, avroWriterJars...)...).CombinedOutput()
	require.NoError(t, err, "%s", output)
	rows := printedRows[struct {
		Schema, Field, Framing string
		Value, Edited          []byte
		Headers                []protocol.Header
		Apicurio               bool
	}](t, "java", "-cp", filepath.Join(jars, "libs", "*"), "testdata/payloads/Writers.java")
	require.Len(t, rows, 11)
	for _, row := range rows {
		r, c := registryClient(t)
		id := r.Add(t, "value", sr.Schema{Schema: row.Schema})
		if row.Apicurio {
			d := c.Decode(t.Context(), schemaregistry.Value, row.Value, row.Headers)
			if row.Framing == "" {
				require.JSONEq(t, `{"f":null,"n":1}`, string(d.JSON))
			} else {
				require.Regexp(t, "Apicurio's framing.*"+row.Framing, d.Err)
			}
			continue
		}
		value := testregistry.Frame(id, row.Value)
		d := c.Decode(t.Context(), schemaregistry.Value, value, nil)
		require.NoError(t, d.Err, row.Schema)
		require.Equal(t, `{"f":`+row.Field+`,"n":1}`, string(d.JSON))
		edited, err := c.Encode(t.Context(), schemaregistry.Value, value, nil, []byte(`{"f":`+row.Field+`,"n":2}`))
		require.NoError(t, err)
		require.Equal(t, testregistry.Frame(id, row.Edited), edited)
	}
}

func TestNestedMessagesAndBuiltInImportsOfPythonSerializerAreDecoded(t *testing.T) {
	r, c := registryClient(t)
	rows := printedRows[struct {
		Name  string
		Value []byte
		JSON  json.RawMessage
	}](t, path(t, installed+"/venv/bin/python"), "-B", "testdata/payloads/messages.py", r.URL)
	require.Greater(t, len(rows), 20)
	for _, row := range rows {
		d := c.Decode(t.Context(), schemaregistry.Value, row.Value, nil)
		require.NoError(t, d.Err, row.Name)
		require.Equal(t, row.Name, d.Name)
		require.JSONEq(t, string(row.JSON), string(d.JSON))
	}
}

func TestJSONSchemaPatternsMatchAsInNode(t *testing.T) {
	const script = `
		const patterns = [/^(?!\s*$).+/u, /^[\u0020-\u007e]+$/u, /^(?=.*\d)(?=.*[a-z]).{3,}$/u, /(?<!-)\b\d+$/u, /^(\w)\1/u, /^\p{Lu}/u,
			/^.$/u, /^\w+$/u, /^\d+$/u, /^\S+$/u, /^(?<n>a)\k<n>/u, /^[^]$/u, /^(?!-)[\w-.]+$/, /^a{,2}\_?$/];
		for (const p of patterns)
			for (const Text of ["", " ", "\u00a0", "\n", "\r", "\u2028", "aa1", "-12", "12", "12\n", "١٢", "Ä", "😀", "a-b.c", "a{,2}"])
				console.log(JSON.stringify({Schema: JSON.stringify({pattern: p.source}), Text, Matches: p.test(Text)}));`
	rows := printedRows[struct {
		Schema  string
		Text    json.RawMessage
		Matches bool
	}](t, "node", "-e", script)
	require.NotEmpty(t, rows)
	r, c := registryClient(t)
	for _, row := range rows {
		value := testregistry.Frame(r.Add(t, "value", sr.Schema{Type: sr.TypeJSON, Schema: row.Schema}), []byte("0"))
		_, err := c.Encode(t.Context(), schemaregistry.Value, value, nil, row.Text)
		if row.Matches {
			require.NoError(t, err, "%s %s", row.Schema, row.Text)
		} else {
			require.ErrorContains(t, err, "violates the schema", "%s %s", row.Schema, row.Text)
		}
	}
}

// TestPrechecksInJqNodeAndPythonKeepDigits replays an Avro and a JSON dead letter through each program. The Python one is the guide's.
func TestPrechecksInJqNodeAndPythonKeepDigits(t *testing.T) {
	const (
		id     = 1541815603606036481
		schema = `{"type":"record","name":"P","fields":[{"name":"id","type":"long"},{"name":"total","type":"int"}]}`
		plain  = `{"id":1541815603606036481,"fee":12.50,"rate":0.1234567890123456789012345678901,"total":%s}`
	)
	ok, why := testkafka.Available()
	require.True(t, ok, why)
	broker, registry, dir := testkafka.Start(t), testregistry.Start(t), t.TempDir()
	schemaID := registry.Add(t, "p", sr.Schema{Schema: schema})
	avro := func(total int64) string {
		return string(testregistry.Frame(schemaID, binary.AppendVarint(binary.AppendVarint(nil, id), total)))
	}
	guide := blocks(t, root+"/docs/reference/dead-letters.md")
	write(t, dir, "fix.py", guide[slices.IndexFunc(guide, func(b snippet) bool { return b.language == "python" })].text)
	write(t, dir, "fix.js", `require("readline").createInterface({input: process.stdin}).on("line", line => {
		const record = JSON.parse(line), value = record.value_json ?? JSON.parse(record.value);
		console.log(JSON.stringify({edit: {value_json: {...value, total: -value.total}}}));
	});`)
	programs := map[string]string{
		"python": "python3 fix.py",
		"node":   "node fix.js",
		"jq":     `jq -c --unbuffered '{edit: {value_json: ((.value_json // (.value | fromjson)) | .total |= -.)}}'`,
	}
	for name := range programs {
		broker.CreateTopic(name, 1, nil)
		broker.CreateTopic(name+"-dlq", 1, nil)
		for _, value := range []string{avro(-3), fmt.Sprintf(plain, "-3.10")} {
			testkafka.Produce(t, broker, &kgo.Record{Topic: name + "-dlq", Value: []byte(value)})
		}
	}
	o := newOperator(t, dir)
	write(t, dir, "scheduler.yaml", fmt.Sprintf(
		"kafka: {brokers: [%q]}\nschema_registry: {url: %q}\ndead_letters: {topics: ['*-dlq'], allow_edits: true}\n", broker.Addrs()[0], registry.URL))
	service := testproc.Run(t, o.shell("exec scheduler dlq run -c scheduler.yaml"))
	require.NoError(t, service.AwaitReady(t.Context(), o.http, patience))
	require.Eventually(t, func() bool {
		out, _ := o.shell("scheduler dlq list -c scheduler.yaml -o json").Output()
		return bytes.Count(out, []byte(`"position"`)) == 2*len(programs)
	}, patience, 500*time.Millisecond)

	for name, program := range programs {
		out := o.run(fmt.Sprintf("scheduler dlq replay -c scheduler.yaml %s-dlq --to %[1]s --yes --precheck %q", name, program))
		require.Contains(t, out, "they keep their original digits")
		sent := testkafka.ReadAll(t, broker, name, 2, patience)
		require.Equal(t, []string{avro(3), fmt.Sprintf(plain, "3.10")}, []string{text(sent[0].Value), text(sent[1].Value)}, name)
	}
}
