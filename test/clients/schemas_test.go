//go:build clients

package clients

import (
	"bytes"
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	protocol "delay-scheduler/delay"
	"delay-scheduler/internal/testing/testregistry"
	"delay-scheduler/service/recordview/schemaregistry"
)

func TestConfluentSerializerOutputIsDecoded(t *testing.T) {
	r := testregistry.Start(t)
	var stderr strings.Builder
	python := exec.CommandContext(t.Context(), path(t, installed+"/venv/bin/python"), "-B", "testdata/serialize.py", r.URL)
	python.Stderr = &stderr
	out, err := python.Output()
	require.NoError(t, err, stderr.String())
	c, err := schemaregistry.New(schemaregistry.Options{URLs: []string{r.URL}, Timeout: time.Minute})
	require.NoError(t, err)
	want := map[string]string{
		"avro":     `{"id":9007199254740993,"amount":"-12.50","at":"2026-01-02T00:00:00Z","card":{"number":"4242"}}`,
		"json":     `{"id":9007199254740993,"card":{"number":"4242"}}`,
		"protobuf": `{"id":"9007199254740993","card":{"number":"4242"},"paid_at":"1970-01-01T00:01:00Z","line_items":{"a":2}}`,
	}
	lines := bytes.Split(bytes.TrimSpace(out), []byte("\n"))
	require.Len(t, lines, 6)
	for n, line := range lines {
		var rec protocol.Record
		require.NoError(t, json.Unmarshal(line, &rec))
		d := c.Decode(t.Context(), schemaregistry.Value, rec.Value, rec.Headers)
		require.NoError(t, d.Err, rec.Topic)
		require.Equal(t, []any{rec.Topic, want[rec.Topic], n%2 == 1}, []any{d.Format, string(d.JSON), d.GUID != ""})

		edit := func(b []byte) []byte { return bytes.Replace(b, []byte("4242"), []byte("1111"), 1) }
		encoded, err := c.Encode(t.Context(), schemaregistry.Value, rec.Value, rec.Headers, edit(d.JSON))
		require.NoError(t, err)
		if rec.Topic == "json" { // The serializer may put spaces between the tokens.
			rec.Value = bytes.ReplaceAll(bytes.ReplaceAll(rec.Value, []byte(": "), []byte(":")), []byte(", "), []byte(","))
		}
		require.Equal(t, edit(rec.Value), encoded)
	}
}
