package mask

import (
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

func hiding(text string, values ...string) string { return Secrets(values).complete().hide(text, "#") }

func TestOriginalSpanOfValueIsHidden(t *testing.T) {
	for _, c := range []struct{ value, text, want string }{
		{"4242 4242 4242 4242", "a 4242424242424242, b 4242-4242-4242-4242.", "a #, b #."},
		{"DE89370400440532013000", "(de89 3704 0044 0532 0130 00)", "(#)"},
		{"Johann Strauß", "JOHANN STRAUSS!", "#!"},
		{"İbrahim Işık", "i̇brahim işık, IBRAHIM IŞIK", "#, #"},
		{"Jürgen", `J%FCrgen 'J\xfcrgen' b'J\xc3\xbcrgen' J&#252;rgen J&uuml;rgen`, `# '#' b'#' # #`},
		{"Sean O'Brien", `'Sean O''Brien' 'Sean O\'Brien'`, `'#' '#'`},
		{"Jane 😀 Doe", `Jane \ud83d\ude00 Doe, Jane \U0001f600 Doe`, "#, #"},
		{"a/b\nc/d", `"a\/b\nc\/d" a/b c/d`, `"#" #`},
		{"jane%40example.com", "to jane@example.com", "to #"},

		// Decoding or folding alone would miss these.
		{"deborah@example.com", "LIKE '%DEBORAH@example.com%'", "LIKE '%#%'"},
		{"nancy.smith", `SHOP\Nancy.Smith SHOP\nancy.smith`, `SHOP\# SHOP\#`},
		{`C:\new\table`, `"c:\\new\\table"`, `"#"`},
		{"Li Wei", "no Li Wei here", "no # here"},

		// A short value needs quotes.
		{"Jo Do", `jodo "JODO" 'jo%20do' \"Jo Do\" %22jodo%22`, `jodo "#" '#' \"#\" %22#%22`},
		{"1 2 3 4", "line 1234", "line 1234"},
		{"- -", `"" '-'`, `"" '-'`},

		// The text has cut off the value's end.
		{"jane.doe@example.com", "to JANE.DOE%40exa...", "to #..."},
		{"jane.doe@example.com", "to JANE.DOE%4...", "to #%4..."},
		{"jane.doe@example.com", "to jane.doe@example.org", "to jane.doe@example.org"},
		{strings.Repeat("Ab ", 40), "bad " + strings.Repeat("AB", 35) + "!", "bad #!"},
	} {
		require.Equal(t, c.want, hiding(c.text, c.value), c.value)
	}
	require.Equal(t, "<#>", hiding("<Jane Doe-Smith>", "jane doe", "doe smith"), "values that overlap")
}

// respellings are the ways in which programs change a value before they quote it.
var respellings = map[string]func(string) string{
	"upper": strings.ToUpper, "lower": strings.ToLower, "joined": strings.NewReplacer(" ", "").Replace, "slug": strings.NewReplacer(" ", "-").Replace,
}

var encodings = map[string]func(string) string{
	"query": url.QueryEscape, "path": url.PathEscape, "html": html.EscapeString,
	"go": func(s string) string { return unquoted(strconv.QuoteToASCII(s)) },
	"json": func(s string) string {
		quoted, _ := json.Marshal(s)
		return unquoted(string(quoted))
	},
	"utf16": func(s string) (escaped string) {
		for _, unit := range utf16.Encode([]rune(s)) {
			escaped += fmt.Sprintf(`\u%04X`, unit)
		}
		return escaped
	},
}

func unquoted(s string) string { return s[1 : len(s)-1] }

func TestValueIsHiddenInEverySpellingAndNothingElseIs(t *testing.T) {
	// The text around a value has none of its letters.
	values := rapid.StringMatching(`[K-Mk-müÖσ]{3}[K-Mk-m0-9üÖσς😀 @.+/"'<&_-]{0,20}[K-Mk-m]{3}`)
	around := rapid.StringMatching(`[wxyzé :=()]{0,8}`)
	rapid.Check(t, func(t *rapid.T) {
		secrets := rapid.SliceOfN(values, 1, 2*fewSecrets).Draw(t, "secrets")
		var text, want string
		for range rapid.IntRange(1, 3).Draw(t, "quotations") {
			quoted := rapid.SampledFrom(secrets).Draw(t, "value")
			for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"upper", "lower", "joined", "slug"}), 0, 2).Draw(t, "respellings") {
				quoted = respellings[name](quoted)
			}
			for _, name := range rapid.SliceOfN(rapid.SampledFrom([]string{"query", "path", "html", "go", "json", "utf16"}), 0, 3).Draw(t, "encodings") {
				quoted = encodings[name](quoted)
			}
			before := around.Draw(t, "before")
			after := around.Draw(t, "after") + ";"
			text += before + quoted + after
			want += before + "#" + after
		}
		require.Equal(t, want, hiding(text, secrets...), text)
	})
}

func TestAutomatonFindsWhatPlainSearchFinds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		secrets := rapid.SliceOfN(rapid.StringMatching(`[ab]{6,9}`), 1, 2*fewSecrets).Draw(t, "secrets")
		plain := form{text: rapid.StringMatching(`[ab]{0,60}`).Draw(t, "text")}
		for at := range len(plain.text) {
			for _, secret := range secrets {
				if strings.HasPrefix(plain.text[at:], secret) {
					plain.mark(int32(at), int32(at+len(secret)))
				}
			}
		}
		require.Equal(t, plain.replaceMarked("#"), hiding(plain.text, secrets...))
	})
}

func TestTextIsHiddenWholeIfSecretsNeedTooMuchMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("builds an automaton of the largest size")
	}
	var secrets Secrets
	for n := range maxStates/100 + 1 {
		secrets = append(secrets, fmt.Sprintf("%-110d", n))
	}
	require.Equal(t, "#", secrets.hide(strings.Repeat("x", 200), "#"))
}

func FuzzNormalForm(f *testing.F) {
	f.Add("to ", "Jürgen O'Brien", "%4...")
	f.Add(`\ud83d`, `C:\new%41&amp;`, `\`)
	f.Add("100%", "4242 4242\xff", "&#")
	f.Fuzz(func(t *testing.T, before, value, after string) {
		forms := formsOf(before + value + after)
		normal := forms[len(forms)-1]
		require.Nil(t, normal.convert(fold), "folding twice")
		require.True(t, utf8.ValidString(normal.text))
		require.Equal(t, before, hiding(before), "without secrets")

		folded := &form{text: value}
		if other := folded.convert(fold); other != nil {
			folded = other
		}
		if len(folded.text) < minSecret || len(value) < minSecret || strings.Contains(value, "#") {
			return
		}
		for _, quoted := range []string{value, url.QueryEscape(value)} {
			hidden := hiding(before+"\n"+quoted+"\n"+after, value)
			require.Contains(t, hidden, "#")
			require.NotContains(t, hidden, value)
		}
		require.Equal(t, "#", hiding(value, value))
	})
}

// BenchmarkSecrets shows that the speed does not fall with the size of the text and of the secrets.
func BenchmarkSecrets(b *testing.B) {
	for _, size := range []int{64 << 10, 1 << 20, 4 << 20} {
		repeat := func(unit string) string { return strings.Repeat(unit, size/len(unit)) }
		var many []string
		for n := range size / 100 {
			many = append(many, fmt.Sprintf("User %d@example.com", n))
		}
		for name, c := range map[string]struct {
			text    string
			secrets []string
		}{
			"near misses":   {repeat("aaaaaaaab"), []string{"aaaaaaaaa"}},
			"all matches":   {repeat("A "), []string{"aaaaaa", repeat("a")[:size/8]}},
			"many secrets":  {repeat("user%201%40example.com "), many},
			"nested":        {repeat(`A %252525252525252541\\\\\\\\`), []string{"aaaaaa", `a a\\\\a a`}},
			"short, quoted": {repeat(`"a"`), []string{"a"}},
			"no escapes":    {repeat(`&#\u%'`), []string{`&#\u%'x`}},
		} {
			b.Run(fmt.Sprintf("%s/%dKiB", name, size>>10), func(b *testing.B) {
				b.SetBytes(int64(len(c.text)))
				b.ReportAllocs()
				for b.Loop() {
					hiding(c.text, c.secrets...)
				}
			})
		}
	}
}
