package precheck

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"delay-scheduler/service/deadletter/internal/edit"
)

func TestEditCountsUnlessTheAnswerRejectsTheRecord(t *testing.T) {
	for line, want := range map[string]Answer{
		`{"ok":true,"value":"x","headers":[{"name":"a","value":"b"}]}`: {},
		`{"ok":true,"edit":null}`:                                      {},
		`{"ok":true,"edit":{"value":"x"}}`:                             {Edit: &edit.Change{Text: new("x"), Set: map[string]string{}, Unmasked: true}},
		`{"ok":false,"edit":{"value":"x"}}`:                            {Rejected: "it did not pass the precheck"},
	} {
		got, err := parseAnswer([]byte(line))
		require.NoError(t, err)
		require.Equal(t, want, got, line)
	}
}

func TestMalformedEditFromUserScriptFailsWithoutLeakingData(t *testing.T) {
	for _, change := range []string{
		`null`, `"4111"`, `{"key":"4111"}`, `{"value":null}`, `{"value":{"card":4111}}`, `{"value":"4111","value_json":{}}`,
		`{"value_base64":"4111!"}`, `{"headers":[{"name":"a","value":"4111"}]}`, `{"value":"4111`, "{\"value\":\"\xff\"}",
	} {
		_, err := parseAnswer([]byte(`{"edit":` + change + `}`))
		require.Error(t, err, change)
		require.NotContains(t, err.Error(), "4111")
		if change != "null" {
			_, withOK := parseAnswer([]byte(`{"ok":true,"edit":` + change + `}`))
			require.Equal(t, err, withOK)
		}
	}
}

func TestEditInWindows1252IsRefusedWithTheCause(t *testing.T) {
	_, err := parseAnswer([]byte("{\"edit\":{\"value\":\"M\xfcller\"}}"))
	require.ErrorContains(t, err, "UTF-8")
}

func TestErrorOmitsRecordDataIfUserScriptEchoesItsInput(t *testing.T) {
	for _, line := range []string{`{"position":"a/0/1","value_base64":"NDExMQ=="}`, `{'position': 'a/0/1', 'value_base64': 'NDExMQ=='}`} {
		_, err := parseAnswer([]byte(line))
		require.ErrorContains(t, err, "its input")
		require.NotContains(t, err.Error(), "NDExMQ")
	}
}

func FuzzAnswer(f *testing.F) {
	f.Add(`{"edit":{"value_json":{"a":1},"headers":{"a":"b","c":null}}}`)
	f.Add(`{"ok":true,"edit":{"value_base64":"AA=="}}`)
	f.Fuzz(func(t *testing.T, line string) {
		var answer struct {
			OK     *bool
			Reason string
			Edit   *json.RawMessage
		}
		a, err := parseAnswer([]byte(line))
		if json.Unmarshal([]byte(line), &answer) != nil || answer.OK == nil || *answer.OK && answer.Edit != nil {
			require.True(t, err != nil || a.Edit != nil)
			return
		}
		require.NoError(t, err)
		require.Nil(t, a.Edit)
		require.Equal(t, *answer.OK, a.Rejected == "")
	})
}
