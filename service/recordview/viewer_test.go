package recordview_test

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/mask"
)

func header(name, value string) delay.Header {
	return delay.Header{Key: []byte(name), Value: []byte(value)}
}

func TestShowDecodesRecordHeadersAndHidesSecrets(t *testing.T) {
	rec := &delay.Record{Headers: []delay.Header{
		header("trace-id", "t"),
		{Key: []byte("null")},
		header("empty", ""),
		header("kafka_dlt-original-offset", string(binary.BigEndian.AppendUint64(nil, 77))),
		header("kafka_dlt-original-partition", "1234"), header("retry-count", "3"), header("retry-count", "\x00\x00\x00\x05"),
		header("mine", "\x00\x00\x00\x05"), header("\x1b[2J", "x"),
		header("last-error-msg", "the token is over"), header("error-stack", "at token=x\n"), header("Authorization", "Bearer x"), header("context", `{"token":"x"}`), header("broken", `{"token":"x`),
	}}
	_, _, headers := recordview.Show(mask.New([]string{"authorization", "*token*"}), rec)
	require.Equal(t, []recordview.Shown{
		{Name: "trace-id", Form: recordview.FormText, Text: "t", Size: 1},
		{Name: "null", Form: recordview.FormNull},
		{Name: "empty", Form: recordview.FormText},
		{Name: "kafka_dlt-original-offset", Form: recordview.FormNumber, Text: "77", Size: 8},
		{Name: "kafka_dlt-original-partition", Form: recordview.FormText, Text: "1234", Size: 4},
		{Name: "retry-count", Form: recordview.FormText, Text: "3", Size: 1},
		{Name: "retry-count", Form: recordview.FormNumber, Text: "5", Size: 4},
		{Name: "mine", Form: recordview.FormHex, Text: "00000005", Size: 4},
		{Name: `\u001b[2J`, Form: recordview.FormText, Text: "x", Size: 1},
		{Name: "last-error-msg", Form: recordview.FormText, Text: "the token is over", Size: 17},
		{Name: "error-stack", Form: recordview.FormText, Text: "at token=***\n", Size: 11, Masked: true},
		{Name: "Authorization", Form: recordview.FormText, Size: 8, Masked: true},
		{Name: "context", Form: recordview.FormJSON, Text: "{\n  \"token\": \"***\"\n}", Size: 13, Masked: true},
		{Name: "broken", Form: recordview.FormText, Size: 11, Masked: true, Withheld: "it has a masked name and is not valid JSON"},
	}, headers)
}

func TestShowHidesSecretRecordKeyAndCutsLongValue(t *testing.T) {
	rec := &delay.Record{Key: []byte("card=1"), Value: []byte(`["` + strings.Repeat("x", 1<<20) + `"]`)}
	key, value, headers := recordview.Show(mask.New([]string{"card"}), rec)
	require.Equal(t, recordview.Shown{Form: recordview.FormText, Size: 6, Masked: true, Withheld: "it has a masked name and is not valid JSON"}, key)
	require.True(t, value.Cut)
	require.NotNil(t, headers, "JSON needs an array")
}
