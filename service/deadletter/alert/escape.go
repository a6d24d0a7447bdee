package alert

import (
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The reason, class and pattern of an error group come from records, so any producer can choose them. The
// functions in this file make such text safe to post to a chat.

// active lists the text patterns that chat services turn into a link or a mention. Putting brackets around a pattern's
// middle capture group disables the link. Ordinary dots are not matched, because topic and class names have them.
var active = []*regexp.Regexp{
	regexp.MustCompile(`()(:)(//)`),
	regexp.MustCompile(`(?i)(www)(\.)(\pL|\pN)`),
	regexp.MustCompile(`()(\.)(\pL{2,}(?::\d+)?/)`),
	regexp.MustCompile(`()(@)(\pL|\pN)`),
}

// markup matches the syntax of a Markdown link or of a date function in a Teams Adaptive Card.
var markup = regexp.MustCompile(`\]\(|\{\{+`)

// defang returns one printable line whose links and mentions are inactive, as in
// https[:]//example[.]com/ and [@]here.
func defang(s string) string {
	s = strings.Map(func(c rune) rune {
		switch {
		case unicode.IsSpace(c):
			return ' '
		case !unicode.IsPrint(c):
			return utf8.RuneError
		}
		return c
	}, s)
	for _, re := range active {
		// Repeat until nothing matches, because matches can overlap, as in www.www.example.
		for re.MatchString(s) {
			s = re.ReplaceAllString(s, "${1}[${2}]${3}")
		}
	}
	return markup.ReplaceAllStringFunc(s, func(m string) string { return strings.Join(strings.Split(m, ""), " ") })
}

var (
	bracketed   = regexp.MustCompile(`<[^<>]*>?`)
	placeholder = regexp.MustCompile(`^<[A-Za-z]+>$`)
	guillemets  = strings.NewReplacer("<", "‹", ">", "›")
)

// escapePlain escapes text for a webhook of unknown type. It avoids HTML entities, which Slack decodes but others
// may show literally. It keeps the placeholders of message patterns, such as <n>, which no service interprets.
func escapePlain(s string) string {
	return bracketed.ReplaceAllStringFunc(defang(s), func(m string) string {
		if placeholder.MatchString(m) {
			return m
		}
		return guillemets.Replace(m)
	})
}

var slackEntities = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// escapeSlack escapes text for Slack. Slack has no escape for *, _ and `, but shows them literally in a plain_text object.
func escapeSlack(s string) string { return slackEntities.Replace(defang(s)) }

var markdownSyntax = regexp.MustCompile("[\\\\`*_~\\[\\]<>&#|]|^ *(?:[-+]|\\d+[.)])")

func escapeMarkdown(s string) string {
	return markdownSyntax.ReplaceAllStringFunc(escapePlain(s), func(m string) string {
		return m[:len(m)-1] + `\` + m[len(m)-1:]
	})
}

const ellipsis = "…"

// fit returns s escaped, and truncated with an ellipsis to at most limit bytes (and so at most limit characters).
// It truncates before it escapes, so it splits neither a rune nor an escape sequence.
func fit(s string, limit int, escape func(string) string) string {
	if len(s) <= limit {
		if out := escape(s); len(out) <= limit {
			return out
		}
	}
	if limit < len(ellipsis) {
		return ""
	}
	// growth is the most bytes that one input byte can become when it is escaped.
	const growth = len("&amp;")
	for n := min(len(s)-1, limit); ; {
		for n > 0 && !utf8.RuneStart(s[n]) {
			n--
		}
		out := escape(s[:n]) + ellipsis
		if len(out) <= limit {
			return out
		}
		n = max(0, n-max(1, (len(out)-limit)/growth))
	}
}

func truncate(limit int, s string) string { return fit(s, limit, func(s string) string { return s }) }
