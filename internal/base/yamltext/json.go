package yamltext

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"delay-scheduler/internal/base/textfile"
)

// jsonOnly matches the parts of a JSON document that the YAML parser may refuse or change. It need not know where strings
// begin: valid JSON has tabs and line breaks only outside them, and the other parts only inside.
var jsonOnly = regexp.MustCompile(strings.Join([]string{
	`\\u[dD][89abAB]..\\u[dD][c-fC-F]..`, // a surrogate pair; half of one is no character, and stays an error
	`\\[\\/]`,                            // \\ is matched so that its second backslash begins no escape
	`[\x{7f}-\x{9f}\x{2028}\x{2029}\x{feff}\x{fffe}\x{ffff}]`, // control characters and line breaks to YAML
	`[\r\n]\s*:`, // a colon that is not on its key's line
	`\t`,
}, "|"))

// FromJSON returns a JSON document as YAML with the same values on the same lines. Other text is returned unchanged.
func FromJSON(text []byte) []byte {
	document := textfile.Decode(text)
	if !json.Valid(document) {
		return text
	}
	return jsonOnly.ReplaceAllFunc(document, func(part []byte) []byte { return []byte(asYAML(string(part))) })
}

// asYAML rewrites a match of jsonOnly.
func asYAML(part string) string {
	if part == "\t" {
		return " "
	}
	if space, found := strings.CutSuffix(part, ":"); found {
		return ":" + space
	}
	var character string
	_ = json.Unmarshal([]byte(`"`+part+`"`), &character) // It is a part of a valid string.
	return strings.Trim(strconv.QuoteToASCII(character), `"`)
}

// jsonObject matches the beginning of a file that was probably meant as JSON.
var jsonObject = regexp.MustCompile(`^\s*(/[/*]|\{\s*["/])`)

// ExplainJSON adds to the YAML parser's error where text stops being JSON, if it begins like JSON. FromJSON leaves such a
// file unchanged, so the parser may blame a correct escape. The JSON parser's message is left out: it quotes the file.
func ExplainJSON(err error, text []byte) error {
	document := textfile.Decode(text)
	if !jsonObject.Match(document) {
		return err
	}
	syntax, found := errors.AsType[*json.SyntaxError](json.Unmarshal(document, new(json.RawMessage)))
	if !found {
		return err
	}
	line := 1 + bytes.Count(document[:syntax.Offset-1], []byte("\n"))
	return fmt.Errorf("invalid JSON at line %d: check the commas, quotes and brackets, and remove comments (%w)", line, err)
}
