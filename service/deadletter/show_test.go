package deadletter_test

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/delay"
	"delay-scheduler/service/deadletter"
)

func header(name, value string) delay.Header {
	return delay.Header{Key: []byte(name), Value: []byte(value)}
}

func TestDetailViewDecodesRecordHeadersAndHidesSecrets(t *testing.T) {
	rec := &delay.Record{Headers: []delay.Header{
		header("trace-id", "t"),
		{Key: []byte("null")},
		header("empty", ""),
		header("kafka_dlt-original-offset", string(binary.BigEndian.AppendUint64(nil, 77))),
		header("kafka_dlt-original-partition", "1234"), header("retry-count", "3"), header("retry-count", "\x00\x00\x00\x05"),
		header("mine", "\x00\x00\x00\x05"), header("\x1b[2J", "x"),
		header("last-error-msg", "the token is over"), header("error-stack", "at token=x\n"), header("Authorization", "Bearer x"), header("context", `{"token":"x"}`), header("broken", `{"token":"x`),
	}}
	got := deadletter.NewDetailView(deadletter.Incident{Note: "n"}, rec, []string{"authorization", "*token*"})
	require.Equal(t, "n", got.Incident.Note)
	require.Equal(t, []deadletter.Shown{
		{Name: "trace-id", Form: deadletter.FormText, Text: "t", Size: 1},
		{Name: "null", Form: deadletter.FormNull},
		{Name: "empty", Form: deadletter.FormText},
		{Name: "kafka_dlt-original-offset", Form: deadletter.FormNumber, Text: "77", Size: 8},
		{Name: "kafka_dlt-original-partition", Form: deadletter.FormText, Text: "1234", Size: 4},
		{Name: "retry-count", Form: deadletter.FormText, Text: "3", Size: 1},
		{Name: "retry-count", Form: deadletter.FormNumber, Text: "5", Size: 4},
		{Name: "mine", Form: deadletter.FormHex, Text: "00000005", Size: 4},
		{Name: `\u001b[2J`, Form: deadletter.FormText, Text: "x", Size: 1},
		{Name: "last-error-msg", Form: deadletter.FormText, Text: "the token is over", Size: 17},
		{Name: "error-stack", Form: deadletter.FormText, Text: "at token=***\n", Size: 11, Masked: true},
		{Name: "Authorization", Form: deadletter.FormText, Size: 8, Masked: true},
		{Name: "context", Form: deadletter.FormJSON, Text: "{\n  \"token\": \"***\"\n}", Size: 13, Masked: true},
		{Name: "broken", Form: deadletter.FormText, Size: 11, Masked: true, Withheld: "it has a masked name and is not valid JSON"},
	}, got.Headers)
}

func TestDetailViewHidesSecretRecordKeyAndCutsLongValue(t *testing.T) {
	rec := &delay.Record{Key: []byte("card=1"), Value: []byte(`["` + strings.Repeat("x", 1<<20) + `"]`)}
	got := deadletter.NewDetailView(deadletter.Incident{}, rec, []string{"card"})
	require.Equal(t, deadletter.Shown{Form: deadletter.FormText, Size: 6, Masked: true, Withheld: "it has a masked name and is not valid JSON"}, got.Key)
	require.True(t, got.Value.Cut)
	require.NotNil(t, got.Headers, "JSON needs an array")
}

func TestErrorsDifferingOnlyInMaskedSecretShareAGroup(t *testing.T) {
	groups := map[deadletter.GroupID]bool{}
	for _, card := range []string{"abcd", "efgh"} {
		i := deadletter.Incident{Message: "no card=" + card}
		m := deadletter.NewMask([]string{"card"})
		m.Apply(&i)
		groups[i.Group] = true
	}
	require.Len(t, groups, 1)
}

func TestMaskHidesSecretsInErrorTextsAndRecordKey(t *testing.T) {
	i := deadletter.Incident{Message: "card=1", Detail: "no card=2", Key: []byte(`{"card":3}`)}
	deadletter.NewMask(nil).Apply(&i)
	require.Equal(t, "card=1", i.Message)
	deadletter.NewMask([]string{"card"}).Apply(&i)
	require.Equal(t, []string{"card=***", "no card=***", `{"card":"***"}`}, []string{i.Message, i.Detail, string(i.Key)})
}
