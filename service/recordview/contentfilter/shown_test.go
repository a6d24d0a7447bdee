package contentfilter_test

import (
	"testing"

	"delay-scheduler/service/recordview"
	. "delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

func payload(text string) Filter { return Filter{Payload: text} }

func TestWhatIsShownIsFound(t *testing.T) {
	python := record(`{"name": "M\u00fcller", "url": "a\/b", "mood": "\ud83d\ude00", "n": 42, "code": "\u00639", "say": "a \"b\""}`)
	compact := record(`{"currency":"EUR","tags":["a","b"]}`, "id=\xde\xad\x00", "note=a\u200bb")
	check(t, recordview.Viewer{}, []example{
		{payload("Müller"), python, Match},
		{payload(`M\u00fcller`), python, Match},
		{payload("Möller"), python, NoMatch},
		{payload("a/b"), python, Match},
		{payload("😀"), python, Match},
		{payload("c9"), python, Match},
		{payload(`"n":42`), python, Match},
		{payload(`"n": 4 2`), python, NoMatch},
		{payload(" 2"), python, NoMatch},
		{payload(`"currency": "EUR"`), compact, Match},
		{payload("    \"currency\": \"EUR\",\r\n    \"tags\": [\r\n"), compact, Match},
		{payload(`"currency": "a"`), compact, NoMatch},
		{payload("E U R"), compact, NoMatch},
		{payload(" "), compact, NoMatch},
		{fields(`currency="EUR"`), compact, Match},
		{fields(`say=a \"b\"`), python, Match},
		{fields(`a=""`), record(`{"a":""}`), NoMatch},
		{headers("id=0xdead00", `note=a\u200bb`), compact, Match},
		{headers("id=0xdead"), compact, NoMatch},
	})
}

// The zero-width space is shown as \u200b, which has a 2.
func TestMaskedValueDoesNotDecideAMatchInsideAnEscape(t *testing.T) {
	check(t, recordview.Viewer{Mask: mask.New([]string{"pin"})}, []example{
		{payload("2"), record("{\"a\":\"\\n\u200b\",\"pin\":4242}"), NoMatch},
		{payload("2"), record("{\"a\":\"\\n\u200b\",\"pin\":1111}"), NoMatch},
	})
}
