package mask_test

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"delay-scheduler/service/recordview/mask"
)

var (
	secrets = mask.New([]string{"authorization", "card", "cookie", "*token"})
	reprint = flag.Bool("reprint", false, "run the programs in testdata/print, and store their output in testdata/printed")
)

// printers has the command that wrote each file in testdata/printed.
var printers = map[string][]string{
	"go": {"go", "run", "print.go"}, "java": {"java", "Print.java"}, "node": {"node", "print.mjs"},
	"perl": {"perl", "print.pl"}, "python": {"python3", "print.py"}, "ruby": {"ruby", "print.rb"},
}

// printedBy returns the texts that a language prints. Their masked values have SECRET or 42, and other fields have "kept".
func printedBy(t testing.TB, language string) []string {
	t.Helper()
	file := filepath.Join("testdata", "printed", language+".txt")
	if *reprint {
		cmd := exec.Command(printers[language][0], printers[language][1:]...)
		cmd.Dir = filepath.Join("testdata", "print")
		out, err := cmd.Output()
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, out, 0o600))
	}
	all, err := os.ReadFile(file)
	require.NoError(t, err)
	return strings.Split(strings.TrimSpace(string(all)), "\n\n")
}

// oneLine replaces line ends as the message of an incident does.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func TestRedactHidesWholeValuesAsLanguagesPrintThem(t *testing.T) {
	for language := range printers {
		t.Run(language, func(t *testing.T) {
			for _, printed := range printedBy(t, language) {
				for _, text := range []string{printed, oneLine.Replace(printed)} {
					masked := secrets.Redact(text)
					require.NotRegexp(t, `SECRET|4242|42 42`, masked, text)
					require.Contains(t, masked, "kept", text)
					require.Equal(t, masked, secrets.Redact(masked), text)
				}
				for end := range len(printed) {
					require.NotContains(t, secrets.Redact(printed[:end]+"..."), "SECRET", "truncated")
				}
			}
		})
	}
}

var valueEnds = map[string]string{
	"Authorization: Bearer SECRET":                         "Authorization: ***",
	"{Authorization=Bearer SECRET, Accept=json}":           "{Authorization=***, Accept=json}",
	"card=4242 4242 4242 4242, total=12":                   "card=***, total=12",
	"{'authorization': b'SECRET'}":                         "{'authorization': ***}",
	"card=Decimal('SECRET')":                               "card=***",
	`{"card"=>"SECRET"}`:                                   `{"card"=>***}`,
	"card=4242 4242 total=12":                              "card=*** total=12",
	"card=4242 4242 reason: stolen":                        "card=*** reason: stolen",
	"card=4242 4242\n\tat Pay.run":                         "card=***\n\tat Pay.run",
	"refused (card=4242 4242) by the bank":                 "refused (card=***) by the bank",
	"card=, total=12":                                      "card=***, total=12",
	"payment[card]=4242&payment[total]=12":                 "payment[card]=***&payment[total]=12",
	"card=Jane Doe: declined":                              "card=***",
	"card=a)b,c;d&e, total=12":                             "card=***, total=12",
	"card=a) b -> c, total=12":                             "card=***, total=12",
	"card='O'Brien', total=12":                             "card=***, total=12",
	`card="Jane" <jane@example.com>, total=12`:             "card=***, total=12",
	`card=(555) 123 "a, b=c", total=12`:                    "card=***, total=12",
	`b'{"card": "a\\" b", "total": 12}'`:                   `b'{"card": ***, "total": 12}'`,
	`card="4242" was declined`:                             `card="***" was declined`,
	`Get "http://a/?token=SECRET": connection refused`:     `Get "http://a/?token=***": connection refused`,
	`{"error":"bad card=42 42","code":5}`:                  `{"error":"bad card=***","code":5}`,
	"Authorization: Bearer SECRET: 401":                    "Authorization: ***",
	"Authorization: Bearer SECRET, status=401":             "Authorization: ***, status=401",
	"Authorization: AWS id:SECRET":                         "Authorization: ***",
	`Authorization: Token token="SECRET", nonce=SECRET`:    "Authorization: ***",
	"token=Basic U0VDUkVU==, total=12":                     "token=***, total=12",
	"Cookie: a=SECRET; b=SECRET\r\nAccept: json":           "Cookie: ***\r\nAccept: json",
	"card=visa Authorization: Digest a=SECRET, b=SECRET":   "card=*** Authorization: ***",
	"missing columns ['card', 'total']":                    "missing columns ['card', 'total']",
	"the card was declined: code=51, reason: no funds (a)": "the card was declined: code=51, reason: no funds (a)",
}

func TestRedactEndsValueAtNextFieldBracketOrLineEnd(t *testing.T) {
	for text, want := range valueEnds {
		require.Equal(t, want, secrets.Redact(text), text)
		require.Equal(t, want, secrets.Redact(want), "masked twice")
	}
}

func TestOpenBracketDoesNotHideRestOfStackTrace(t *testing.T) {
	for _, rest := range []string{
		"\n           ^^^^^\nTypeError: load() missing 1 required positional argument: 'id'",
		"\n  File \"pay.py\", line 2, in load\nTimeoutError: no answer",
		"\n    |        ~~~~^\n    | TimeoutError: no answer",
		"\n\tat Pay.run(Pay.java:3)\nCaused by: java.net.ConnectException: refused",
	} {
		for _, value := range []string{"load(", "a if n<limit else b", "[3, 4)", "Card(\n  number=SECRET,"} {
			require.Equal(t, "card = ***"+rest, secrets.Redact("card = "+value+rest))
		}
	}
}

func TestRedactStoredHidesWhatEarlierReleasesLeftOfValues(t *testing.T) {
	for stored, want := range map[string]string{
		"Authorization: *** SECRET":                           "Authorization: ***",
		"{Authorization=*** U0VDUkVU==, Accept=json}":         "{Authorization=***, Accept=json}",
		`Authorization: *** username="SECRET", nonce=SECRET`:  "Authorization: ***",
		"Cookie: ***; b=SECRET":                               "Cookie: ***",
		"card=*** 4242 4242 4242, total=12":                   "card=***, total=12",
		"{'authorization': ***'SECRET'}":                      "{'authorization': ***}",
		"card=***'SECRET')":                                   "card=***",
		"Pay[card=***, holder=SECRET], total=12] failed":      "Pay[card=***] failed",
		"Pay(card=***'SECRET', cvc='SECRET'), total=12)":      "Pay(card=***)",
		"a) Pay(card=***, total=12), Pay(card=***, total=13)": "a) Pay(card=***, total=12), Pay(card=***, total=13)",
		`{"card"=***"SECRET"}`:                                `{"card"=***}`,
	} {
		require.Equal(t, want, secrets.RedactStored(stored))
	}
}

// secretValue draws a value of words, strings and bracketed groups. Each word has the letter Z, and no other text does.
func secretValue(t *rapid.T, depth int) string {
	word := rapid.StringMatching(`[a-z0-9]{0,3}Z[a-z0-9]{0,2}Z`)
	var parts []string
	for range rapid.IntRange(1, 3).Draw(t, "parts") {
		switch kind := rapid.IntRange(0, 2).Draw(t, "kind"); {
		case kind == 0 && depth < 3:
			pair := rapid.SampledFrom([]string{"()", "[]", "{}"}).Draw(t, "brackets")
			between := rapid.SampledFrom([]string{", Z=", " Z: ", ",\n", ", "}).Draw(t, "between")
			parts = append(parts, word.Draw(t, "type")+pair[:1]+secretValue(t, depth+1)+between+secretValue(t, depth+1)+pair[1:])
		case kind == 1:
			quote := rapid.SampledFrom([]string{`"`, `'`}).Draw(t, "quote")
			content := rapid.StringMatching(`Z[Z ,;=:(){}\[\]"'\n]{0,8}Z`).Draw(t, "content")
			parts = append(parts, rapid.SampledFrom([]string{"", "b"}).Draw(t, "prefix")+quote+strings.ReplaceAll(content, quote, `\`+quote)+quote)
			if depth == 0 && len(parts) == 1 {
				return parts[0] // A value that starts with a quote ends with it.
			}
		default:
			parts = append(parts, word.Draw(t, "word"))
		}
	}
	return strings.Join(parts, " ")
}

func TestNoPartOfMaskedValueSurvivesAndOtherFieldsDo(t *testing.T) {
	layouts := []struct{ open, quote, separator, delimiter, close string }{
		{"{", "", "=", ", ", "}"},
		{"{", `"`, ":", ",", "}"},
		{"{", "'", ": ", ", ", "}"},
		{"{", `"`, "=>", ", ", "}"},
		{"Pay(", "", "=", ", ", ")"},
		{"map[", "", ":", " ", "]"},
		{"", "", ": ", "\r\n", ""},
		{"", "", "=", " ", ""},
		{"/pay?", "", "=", "&", ""},
	}
	rapid.Check(t, func(t *rapid.T) {
		l := rapid.SampledFrom(layouts).Draw(t, "layout")
		var fields []string
		for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"Authorization", "card", "x-token", "total"}), 1, 4).Draw(t, "names") {
			value := "kept"
			if name != "total" {
				value = secretValue(t, 0)
			}
			if name == "Authorization" {
				value = "Bearer " + value
			}
			fields = append(fields, l.quote+name+l.quote+l.separator+value)
		}
		text := "failed for " + l.open + strings.Join(fields, l.delimiter) + l.close
		masked := secrets.Redact(text)
		require.NotContains(t, masked, "Z", text)
		require.Equal(t, strings.Count(text, "kept"), strings.Count(masked, "kept"), "%s\n%s", text, masked)
		require.Equal(t, masked, secrets.Redact(masked), text)
	})
}

func TestRedactingTwiceChangesNothing(t *testing.T) {
	piece := rapid.SampledFrom([]string{
		"card=", "card:", "card: ", `"card":`, "'card'=>", "Authorization: ", "cookie=", "[('card', ", "a=", "a: ", `"a":`, "a", "b", "n", "1", "***",
		" ", ", ", ";", "&", "=", ":", ".", "+", "\n", `\`, `"`, "'", "(", ")", "[", "]", "{", "}", "<", ">", "^", "\tat ",
	})
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Join(rapid.SliceOfN(piece, 2, 16).Draw(t, "pieces"), "")
		masked := secrets.Redact(text)
		require.Equal(t, masked, secrets.Redact(masked), text)
	})
}

func FuzzRedact(f *testing.F) {
	for text := range valueEnds {
		f.Add(text)
	}
	f.Add(`Key (card)=(1) already exists. [('card', 1)]`)
	f.Fuzz(func(t *testing.T, text string) {
		masked := secrets.Redact(text)
		require.Equal(t, masked, secrets.Redact(masked), "masked twice")
		if !secrets.OccursIn(text) && !strings.Contains(masked, mask.Marker) && !strings.Contains(text, "Failing row") {
			require.Equal(t, text, masked)
		}
	})
}

// BenchmarkRedact shows that the speed does not fall with the size of the text.
func BenchmarkRedact(b *testing.B) {
	for _, unit := range []string{" ", `\`, "a ", ", a", "(", `"`, `\\" `, `"a" `, "card=1, ", `card="a" b `, "[ ", "a-"} {
		for name, size := range map[string]int{"64KiB": 64 << 10, "1MiB": 1 << 20} {
			text := "card=a" + strings.Repeat(unit, size/len(unit)) + "."
			b.Run(unit+"/"+name, func(b *testing.B) {
				b.SetBytes(int64(len(text)))
				for b.Loop() {
					secrets.Redact(text)
				}
			})
		}
	}
}

func TestClosingBracketWithinPasswordDoesNotEndIt(t *testing.T) {
	for text, want := range map[string]string{
		"<User card=SEC>!RET> kept":  "<User card=***> kept",
		"User(card=SEC)#RET). kept":  "User(card=***). kept",
		"[User(card=SEC)$RET)] kept": "[User(card=***)] kept",
	} {
		require.Equal(t, want, secrets.Redact(text))
	}
}
