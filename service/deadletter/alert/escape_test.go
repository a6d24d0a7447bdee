package alert

import (
	"regexp"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestEscapingDisablesLinksAndMentions(t *testing.T) {
	for _, c := range []struct{ text, plain, slack string }{
		{"com.example.Failure: card <n> refused", "com.example.Failure: card <n> refused", "com.example.Failure: card &lt;n&gt; refused"},
		{"Zürich & 東京 -> NON_RETRYABLE", "Zürich & 東京 -> NON_RETRYABLE", "Zürich &amp; 東京 -&gt; NON_RETRYABLE"},
		{"<!channel> <#C1>", "‹!channel› ‹#C1›", "&lt;!channel&gt; &lt;#C1&gt;"},
		{"<<!here>>", "‹‹!here›>", "&lt;&lt;!here&gt;&gt;"},
		{"<@U1> @here", "‹[@]U1› [@]here", "&lt;[@]U1&gt; [@]here"},
		{"<https://a.example/x|bank>", "‹https[:]//a[.]example/x|bank›", "&lt;https[:]//a[.]example/x|bank&gt;"},
		{"[bank](www.a.example)", "[bank] (www[.]a.example)", "[bank] (www[.]a.example)"},
		{"{{{DATE(x)}}", "{ { {DATE(x)}}", "{ { {DATE(x)}}"},
		{"a\r\nb\x1b[2J\u202e\xff", "a  b\ufffd[2J\ufffd\ufffd", "a  b\ufffd[2J\ufffd\ufffd"},
	} {
		require.Equal(t, c.plain, escapePlain(c.text))
		require.Equal(t, c.slack, escapeSlack(c.text))
	}
	require.Equal(t, "1\\. \\*a\\* \\`b\\` \\[c\\] (d) \\<n\\> \\\\", escapeMarkdown("1. *a* `b` [c](d) <n> \\"))
}

func TestShorteningAlertTextSplitsNoRuneOrHTMLEntity(t *testing.T) {
	require.Equal(t, "&amp;&amp;", fit("&&", 10, escapeSlack))
	require.Equal(t, "&amp;…", fit("&&&", 12, escapeSlack))
	require.Equal(t, "東…", truncate(8, "東京都"))
	require.Empty(t, truncate(2, "abc"))
	require.Empty(t, truncate(-1, ""))
}

// live matches text that a chat service would turn into a link, a mention or markup.
var live = regexp.MustCompile(`<[^A-Za-z]|<[A-Za-z]+[^A-Za-z>]|://|www\.[a-z0-9]|@[A-Za-z0-9]|\]\(|\{\{`)

func requireInert(t *testing.T, s string) {
	t.Helper()
	require.True(t, utf8.ValidString(s), "%q", s)
	require.Empty(t, live.FindString(s), "%q", s)
	require.False(t, strings.ContainsFunc(s, func(c rune) bool { return !unicode.IsPrint(c) }), "%q", s)
}

func FuzzEscapedTextIsInertAndFits(f *testing.F) {
	f.Add(hostile, uint8(100))
	f.Add("www.www.www.a @@a <<a> &&&&", uint8(40))
	f.Add("\x80\x80\x80\x80", uint8(3))
	entities := strings.NewReplacer("&amp;", "", "&lt;", "", "&gt;", "")
	f.Fuzz(func(t *testing.T, s string, limit uint8) {
		plain, slack := fit(s, int(limit), escapePlain), fit(s, int(limit), escapeSlack)
		for _, out := range []string{plain, slack} {
			requireInert(t, out)
			require.LessOrEqual(t, len(out), int(limit))
		}
		require.False(t, strings.ContainsAny(entities.Replace(slack), "&<>"), slack)
	})
}
