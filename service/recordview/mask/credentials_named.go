package mask

import (
	"regexp"
	"slices"
	"strings"
)

const digits = "0123456789"

// nameKind says what a name promises about its value.
type nameKind int

const (
	ordinaryName nameKind = iota
	passwordName
	tokenName
	authorizationName // a scheme such as Bearer comes first; in payments, the word also means an approval
	cookieName
)

// credentialNames has the endings of names, in lower case and without separators. The first that fits applies.
var credentialNames = []struct {
	kind    nameKind
	endings []string
}{
	{ordinaryName, []string{
		"pagetoken", "nexttoken", "continuationtoken", "synctoken", "resumetoken", "idempotencytoken", "fencingtoken", "locktoken",
		"cancellationtoken",
	}},
	{passwordName, []string{"password", "passwd", "pwd", "passphrase"}},
	{tokenName, []string{
		"token", "jwt", "secret", "credential", "credentials", "apikey", "accesskey", "accountkey", "privatekey", "secretkey", "signingkey",
		"subscriptionkey",
	}},
	{authorizationName, []string{"authorization", "auth"}},
	{cookieName, []string{"cookie", "cookies"}},
}

// queryNames are credentials only in the query of a URL.
var queryNames = []string{"key", "sig", "signature", "x-amz-signature", "x-goog-signature", "appid"}

// IsCredential reports whether the built-in mask hides a header or field with this name.
func IsCredential(name string) bool { return kindOf(name) != ordinaryName }

// endsCredential tells by the last two letters of a name whether it may be in credentialNames. Few others pass.
var endsCredential = func() (ends [32][32]bool) {
	for _, names := range credentialNames {
		for _, e := range names.endings {
			ends[e[len(e)-2]%32][e[len(e)-1]%32] = true
		}
	}
	return ends
}()

func kindOf[T string | []byte](name T) nameKind {
	if n := len(name); n < 2 || !endsCredential[name[n-2]%32][name[n-1]%32] {
		return ordinaryName
	}
	var buffer [20]byte // longer than any ending
	start := len(buffer)
	for i := len(name) - 1; i >= 0 && start > 0; i-- {
		if c := name[i]; c != '-' && c != '_' && c != '.' {
			start--
			buffer[start] = c | 0x20
		}
	}
	end := buffer[start:]
	for _, names := range credentialNames {
		for _, ending := range names.endings {
			if n := len(end) - len(ending); n >= 0 && end[n] == ending[0] && string(end[n:]) == ending {
				return names.kind
			}
		}
	}
	return ordinaryName
}

func isNameByte(c byte) bool {
	return c|0x20 >= 'a' && c|0x20 <= 'z' || c >= '0' && c <= '9' || c == '_' || c == '-'
}

// cutName splits text before the name with which it ends.
func cutName(text string) (before, name string) {
	start := len(text)
	for start > 0 && isNameByte(text[start-1]) {
		start--
	}
	return text[:start], text[start:]
}

// assignedCredential returns the value after the = or : at the start of text, if before ends with the name of a credential.
func assignedCredential(before, text string) match {
	before, name := cutName(strings.TrimRight(before, `]\"' `))
	inQuery := text[0] == '=' && !strings.HasPrefix(text, "=>") && (strings.HasSuffix(before, "?") || strings.HasSuffix(before, "&"))
	kind := kindOf(name)
	if inQuery && (kind != ordinaryName || slices.Contains(queryNames, strings.ToLower(name))) {
		return bareValue(text[1:], "&#")
	}
	isColon := text[0] == ':'
	afterSeparator := strings.TrimPrefix(text[1:], ">")
	switch {
	case kind == ordinaryName, startsWithAny(afterSeparator, ":="):
		return match{}
	case isColon && (strings.HasSuffix(before, ":") || strings.HasSuffix(before, "/")): // an ARN, or a path
		return match{}
	}
	value := strings.TrimLeft(afterSeparator, blanks)
	value, isRejected := strings.CutPrefix(value, "rejected value ") // Spring's validation
	isHeader := strings.Contains(name, "-") && (name[0] <= 'Z' || strings.HasPrefix(name, "x-"))
	// After a blank, a sentence may go on, as in "refresh token: connection refused".
	isValue := len(value) == len(afterSeparator) || isRejected || isHeader
	value = strings.TrimPrefix(value, "[")
	switch {
	case startsString(value):
		found := stringContent(value)
		inSentence := isColon && endsWithWord(before) && !isValue // unexpected token: '}'
		if inSentence && len(found.value) <= maxWord && !looksRandom(found.value, minPassword) {
			return match{}
		}
		return found
	case kind == cookieName:
		return parameters(value)
	}
	if found, hasScheme := afterScheme(value); hasScheme {
		return found
	}
	found := bareValue(value, "")
	isNumber := strings.Trim(found.value, digits) == ""
	switch {
	case len(found.value) > maxWord:
		return found
	case kind == passwordName && (isValue || looksRandom(found.value, minPassword) || isNumber && len(found.value) >= minPIN):
		return found
	case isNumber && len(found.value) < minCode: // a port, a status or a count
		return match{}
	case kind == tokenName && len(found.value) < minCode && strings.ToUpper(found.value) == found.value: // a currency, as in token=USDC
		return match{}
	case isValue && kind != authorizationName, isNumber && kind == tokenName, looksRandom(found.value, minToken):
		return found
	}
	return match{}
}

// credentialInProse returns a random word after a phrase such as "API key" or "token provided", whose colon precedes text.
func credentialInProse(before, text string) match {
	before, isProvided := strings.CutSuffix(before, " provided")
	before, name := cutName(before)
	if strings.EqualFold(name, "key") && endsWithWord(before) {
		_, adjective := cutName(before[:len(before)-1])
		name = adjective + name
	} else if !isProvided {
		return match{}
	}
	if !IsCredential(name) {
		return match{}
	}
	found := bareValue(strings.TrimLeft(text, blanks+quotes), "")
	// A known shape keeps its prefix, such as sk_live_, and with it its error group.
	if looksRandom(found.value, minToken) && shapedCredential(found.value).value == "" {
		return found
	}
	return match{}
}

// endsWithWord reports whether text ends with a word and one blank.
func endsWithWord(text string) bool {
	text, found := strings.CutSuffix(text, " ")
	return found && text != "" && isNameByte(text[len(text)-1])
}

// pairedCredential returns the second part of a pair such as ('authorization', b'Bearer abc'), whose comma precedes text.
func pairedCredential(before, text string) match {
	quoted := strings.TrimRight(before, `\"'`)
	if len(quoted) == len(before) {
		return match{}
	}
	before, name := cutName(quoted)
	text = strings.TrimLeft(text, blanks)
	if !IsCredential(name) || !strings.HasSuffix(strings.TrimRight(before, `b\"'`), "(") || !startsString(text) {
		return match{}
	}
	return stringContent(text)
}

// stringContent returns the text between the quotes of the string at the start of text.
func stringContent(text string) match {
	open := strings.IndexAny(text, quotes)
	closing := text[open-trailingBackslashes(text[:open]) : open+1]
	rest := new(valueScanner).skipString(text)
	content := strings.TrimSuffix(text[open+1:len(text)-len(rest)], closing)
	return matchOf(text[open+1:], len(content))
}

var (
	scheme         = regexp.MustCompile(`^(?:[Bb]earer|Basic|Bot|Token|Digest|Negotiate|NTLM|OAuth|Api-?Key|AWS4-HMAC-SHA256|AWS) `)
	firstParameter = regexp.MustCompile(`^[\w.-]+=[^=\s,;)\]}]`)
	nextField      = regexp.MustCompile(`^[,;&](?:$|[\s"'\\]|[\w.-]+[=:])`)
)

// afterScheme returns what follows an authentication scheme at the start of text.
func afterScheme(text string) (_ match, hasScheme bool) {
	name := scheme.FindString(text)
	if name == "" {
		return match{}, false
	}
	text = text[len(name):]
	found := bareValue(text, "")
	switch {
	case firstParameter.MatchString(text):
		return parameters(text), true
	case found.value == "token", name == "Token " && !looksRandom(found.value, minPassword): // Bearer token expected, Token expired
		return match{}, true
	}
	return found, true
}

// parameters returns a list such as a=1; b=2 at the start of text.
func parameters(text string) match {
	if !firstParameter.MatchString(text) {
		return match{}
	}
	s := valueScanner{enclosing: quotes + openers, parameters: true}
	return matchOf(text, len(text)-len(s.skip(text)))
}

// bareValue returns the unquoted value at the start of text. It ends at a blank, a quote, the next field or one of ends.
func bareValue(text, ends string) match {
	if startsWithAny(text, "<{") { // a placeholder, or an object
		return match{}
	}
	n := 0
	for n < len(text) && !endsBareValue(text[n:]) && !startsWithAny(text[n:], ends) {
		n++
	}
	found := matchOf(text, len(strings.TrimRight(text[:n], ".:)]}>")))
	switch found.value {
	case "null", "nil", "None", "undefined", "true", "false", "True", "False":
		return match{}
	}
	// In Kafka's protocol, an API key is the type of a request.
	if n <= maxWord && strings.HasPrefix(found.rest, ", apiVersion=") {
		return match{}
	}
	return found
}

func endsBareValue(text string) bool {
	switch text[0] {
	case ' ', '\t', '\r', '\n', '"', '`':
		return true
	case '\\':
		return startsWithAny(text[1:], `\"'nr`)
	case '\'':
		return !startsWord(text[1:])
	case '<':
		return startsWithAny(text[1:], "/")
	case ',', ';', '&':
		return nextField.MatchString(text)
	}
	return false
}

// These are the shortest words that are hidden where a sentence may go on. Error codes such as x509 or oauth2 are shorter.
const minPassword, minToken = 7, 16

// maxWord is the longest value that may stay visible after a credential's name. Its bytes are searched again, so without a
// limit that would take quadratic time.
const maxWord = 128

// These are the fewest digits of a number that is hidden as a password, and as a token.
const minPIN, minCode = 4, 6

// looksRandom reports whether a word mixes letters and digits, and is no time, URL or path.
func looksRandom(word string, shortest int) bool {
	if len(word) < shortest || !strings.ContainsAny(word, digits) || strings.ContainsAny(word, ": ") {
		return false
	}
	hasUpper := strings.ToLower(word) != word
	hasLower := strings.ToUpper(word) != word
	return hasUpper || hasLower && !strings.Contains(word, "/")
}
