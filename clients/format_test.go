package clients

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
)

// now is the clock of every vector, in epoch ms.
const now = 1790000000000

// data is a key, value or text of a vector: null, a string, {"hex"} or {"repeat", "times", "then"}.
type data []byte

func (d *data) UnmarshalJSON(b []byte) (err error) {
	var long struct {
		Hex, Repeat, Then string
		Times             int
	}
	switch b[0] {
	case 'n':
		return nil
	case '"':
		err = json.Unmarshal(b, &long.Then)
	default:
		err = json.Unmarshal(b, &long)
	}
	if err != nil {
		return err
	}
	binary, err := hex.DecodeString(long.Hex)
	*d = data(string(binary) + strings.Repeat(long.Repeat, long.Times) + long.Then)
	return err
}

// headers are pairs of a name and a value.
type headers [][2]data

func (h headers) list() []delay.Header {
	list := []delay.Header{}
	for _, pair := range h {
		list = append(list, delay.Header{Key: pair[0], Value: pair[1]})
	}
	return list
}

// with appends a header, unless its value is null.
func (h headers) with(name string, value data) headers {
	if value == nil {
		return h
	}
	return append(h, [2]data{data(name), value})
}

type record struct {
	Topic      string
	Partition  int32
	Offset     int64
	Timestamp  int64
	Key, Value data
	Headers    headers
	Due        int64 `json:"due_ms"`
}

func (r record) read() *delay.Record {
	return &delay.Record{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: cmp.Or(r.Timestamp, now), Key: r.Key, Value: r.Value, Headers: r.Headers.list()}
}

func section[T any](t *testing.T, name string) (v T) {
	t.Helper()
	text, err := os.ReadFile("vectors.json")
	require.NoError(t, err)
	var all map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(text, &all))
	require.NoError(t, json.Unmarshal(all[name], &v), name)
	require.NotEmpty(t, v, name)
	return v
}

// each runs a subtest for every vector of a section.
func each[T any](t *testing.T, name string, test func(*testing.T, T)) {
	t.Helper()
	about := section[[]struct{ About string }](t, name)
	for i, v := range section[[]T](t, name) {
		t.Run(cmp.Or(about[i].About, name), func(t *testing.T) { test(t, v) })
	}
}
