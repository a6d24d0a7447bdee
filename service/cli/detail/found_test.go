package detail

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"delay-scheduler/delay"
	"delay-scheduler/service/recordview"
	"delay-scheduler/service/recordview/contentfilter"
	"delay-scheduler/service/recordview/mask"
)

func record(value string) *delay.Record { return &delay.Record{Value: []byte(value)} }

// drawString returns the content of a string, and one of the ways in which JSON libraries write it.
func drawString(t *rapid.T) (content, quoted string) {
	short := map[rune]string{'"': `\"`, '\\': `\\`, '\n': `\n`, '\t': `\t`, '\r': `\r`, '/': `\/`}
	for _, c := range rapid.SliceOfN(rapid.SampledFrom([]rune("abu09 üЖ😀\"\\/\n\t\r<:,{\u00a0\u200b\u2028\ufffd")), 0, 6).Draw(t, "string") {
		var escape string
		for _, unit := range utf16.AppendRune(nil, c) {
			escape += fmt.Sprintf(`\u%04x`, unit)
		}
		forms := []string{escape, `\u` + strings.ToUpper(escape[2:6]) + escape[6:]}
		if s, ok := short[c]; ok {
			forms = append(forms, s)
		}
		if c >= ' ' && c != '"' && c != '\\' {
			forms = append(forms, string(c), string(c), string(c))
		}
		content += string(c)
		quoted += rapid.SampledFrom(forms).Draw(t, "form")
	}
	return content, `"` + quoted + `"`
}

// drawDocument returns JSON in which SECRET stands for each value of a field named pin.
func drawDocument(t *rapid.T, depth int) string {
	pick := func(all ...string) string { return rapid.SampledFrom(all).Draw(t, "token") }
	kind := pick("{", "{", "[")
	if depth > 0 {
		kind = pick("{", "[", "string", "string", "1.50", "null")
	}
	if depth == 3 || kind == "string" {
		_, quoted := drawString(t)
		return quoted
	}
	end, isContainer := map[string]string{"{": "}", "[": "]"}[kind]
	if !isContainer {
		return kind
	}
	var members []string
	for range rapid.IntRange(0, 3).Draw(t, "members") {
		member := drawDocument(t, depth+1)
		if kind == "{" {
			_, name := drawString(t)
			member = pick(name+":"+member, name+": "+member, name+" :\t"+member, `"pin":SECRET`)
		}
		members = append(members, member)
	}
	return kind + strings.Join(members, pick(",", ", ", ",\r\n\t")) + end
}

// printedValue returns the value as "dlq show" prints it.
func printedValue(t *rapid.T, v recordview.Viewer, rec *delay.Record) string {
	key, value, _ := v.Show(context.Background(), rec)
	var out strings.Builder
	require.NoError(t, Record(&out, &key, &value, nil))
	_, block, _ := strings.Cut(out.String(), "\nvalue, ")
	_, block, _ = strings.Cut(block, "\n")
	return block
}

var printedCharacter = regexp.MustCompile(`(?s)\\u[0-9a-f]{4}|\\[^u]|.`)

// drawPart returns what a user may select in a printed text: anything that does not cut an escape in two.
func drawPart(t *rapid.T, text string) string {
	characters := printedCharacter.FindAllString(text, -1)
	from := rapid.IntRange(0, len(characters)).Draw(t, "from")
	return strings.Join(characters[from:rapid.IntRange(from, len(characters)).Draw(t, "to")], "")
}

func TestAnyPartOfWhatShowPrintsIsFound(t *testing.T) {
	masked := recordview.Viewer{Mask: mask.New([]string{"pin"})}
	rapid.Check(t, func(t *rapid.T) {
		doc := record(strings.ReplaceAll(drawDocument(t, 0), "SECRET", "4242"))
		first, _ := drawString(t)
		second, _ := drawString(t)
		text := record("x" + strings.ReplaceAll(first+second, `\`, ""))
		for _, c := range []struct {
			viewer recordview.Viewer
			rec    *delay.Record
		}{{recordview.Viewer{}, doc}, {masked, doc}, {recordview.Viewer{}, text}} {
			for shown := range strings.SplitSeq(printedValue(t, c.viewer, c.rec), `"***"`) {
				for range 5 {
					part := drawPart(t, shown)
					if strings.TrimSpace(part) == "" {
						continue
					}
					m, err := c.viewer.Matcher(nil, nil, part)
					require.NoError(t, err)
					require.False(t, m.LacksText(c.rec.Value), "%q in %q", part, c.rec.Value)
					result, err := m.Match(context.Background(), c.rec)
					require.NoError(t, err)
					require.Equal(t, contentfilter.Match, result, "%q in %q", part, c.rec.Value)
				}
			}
		}
	})
}

func TestAnswerNeverDependsOnAMaskedValue(t *testing.T) {
	v := recordview.Viewer{Mask: mask.New([]string{"pin"})}
	secrets := []string{`"4242"`, `4242`, `"*2"`, `null`, `"M\u00fcller"`, `{"owner": "4242", "a": 1}`}
	rapid.Check(t, func(t *rapid.T) {
		doc := `{"a":` + drawDocument(t, 1) + `,"pin":SECRET}`
		with := func(secret string) *delay.Record { return record(strings.ReplaceAll(doc, "SECRET", secret)) }
		guess := with(rapid.SampledFrom(secrets).Draw(t, "guess"))
		for _, f := range []contentfilter.Filter{
			{Payload: drawPart(t, printedValue(t, recordview.Viewer{}, guess)) + `"`},
			{Payload: drawPart(t, string(guess.Value)) + "2"},
			{Payload: `"pin": "`},
			{Payload: `"pin":"*`},
			{Payload: "Müller"},
			{Fields: []string{"owner=4242"}},
			{Fields: []string{"pn.owner=4242"}},
			{Fields: []string{"pinn=4242"}},
		} {
			answers := map[string]bool{}
			for _, secret := range secrets {
				m, err := v.Matcher(f.Fields, f.Headers, f.Payload)
				require.NoError(t, err)
				_, err = m.Match(context.Background(), with(secret))
				require.NoError(t, err)
				answers[m.Miss(1, "record")] = true
			}
			require.Len(t, answers, 1, "%+v in %s", f, doc)
		}
	})
}
