package pendingcmd

import (
	"cmp"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"delay-scheduler/internal/testing/testcli"
	"delay-scheduler/internal/testing/testkafka"
	"delay-scheduler/service/pending"
)

func TestKeyFlagAcceptsKeyAsPrintedInOutput(t *testing.T) {
	if testing.Short() {
		t.Skip("it connects several times for each key")
	}
	s, keys := newSurfaces(t), testcli.Keys()
	s.broker.CreateTopic("keys-delay", 1, nil)
	var records []*kgo.Record
	for _, key := range keys {
		r := &kgo.Record{Topic: "keys-delay", Key: key, Headers: []kgo.RecordHeader{
			{Key: "target-topic", Value: []byte("orders")}, {Key: "delay-ms", Value: []byte("3600000")},
		}}
		if len(key) > 0 && len(key) <= 3 || len(key) == 200 { // The short keys and the longest hexadecimal one are also names.
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "delay-name", Value: key})
		}
		records = append(records, r)
	}
	testkafka.Produce(t, s.broker, records...)

	table, page := strings.Split(s.cli("list", "--source", "keys-delay"), "\n"), s.console.Partial("pending?source=keys-delay").Text()
	reader := csv.NewReader(strings.NewReader(s.cli("list", "--source", "keys-delay", "-o", "csv")))
	head, err := reader.Read()
	require.NoError(t, err)
	var listing pending.Listing
	require.NoError(t, json.Unmarshal([]byte(s.cli("list", "--source", "keys-delay", "-o", "json")), &listing))
	require.Len(t, listing.Records, len(keys))
	for i, r := range listing.Records {
		at := r.Position.String()
		cells, err := reader.Read()
		require.NoError(t, err)
		columns := regexp.MustCompile(`  +`).Split(table[i+1], -1)
		shown := regexp.MustCompile(`(?m)^key +(.*)$`).FindStringSubmatch(s.cli("show", at))[1]
		require.Contains(t, page, columns[5])
		require.Contains(t, s.console.Partial("pending-record?at="+at).Text(), shown)
		printed := map[string][]string{"key": {columns[5], shown, cmp.Or(r.KeyText, *cmp.Or(r.Key, new(""))), cells[slices.Index(head, "key_text")]}}
		if r.Name != "" {
			printed["name"] = []string{columns[6], cmp.Or(r.NameText, r.Name), cells[slices.Index(head, "name_text")]}
		}
		for field, texts := range printed {
			for _, text := range slices.Compact(texts) {
				for surface, output := range s.search(field, text) {
					found := regexp.MustCompile(`\w+-delay/0/\d+`).FindAllString(output, -1)
					require.Equal(t, []string{at}, slices.Compact(found), fmt.Sprintln(surface, field, text))
					require.NotContains(t, output, "has this", "it is found, and not explained as a miss")
				}
			}
		}
	}
}
