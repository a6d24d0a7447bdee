package cli

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"delay-scheduler/delay"
	"delay-scheduler/service/cli/command"
)

// headerFlags collects the values of --header and --header-binary. It keeps their order, because the last header of a name wins.
type headerFlags struct{ given []headerFlag }

type headerFlag struct {
	text   string
	binary bool
}

type headerValue struct {
	to     *headerFlags
	binary bool
}

// Set implements pflag.Value.
func (v headerValue) Set(s string) error {
	v.to.given = append(v.to.given, headerFlag{s, v.binary})
	return nil
}

// Type implements pflag.Value.
func (v headerValue) Type() string {
	if v.binary {
		return "k=HEX"
	}
	return "k=v"
}

// String implements pflag.Value.
func (v headerValue) String() string { return "" }

func (h *headerFlags) add(c *cobra.Command) {
	c.Flags().Var(headerValue{h, false}, "header", "text header; a key without = has a null value (repeatable)")
	c.Flags().Var(headerValue{h, true}, "header-binary", "binary header, in hexadecimal (repeatable)")
}

// parse returns the headers, and warns of each that looks like an HTTP header.
func (h *headerFlags) parse(c *cobra.Command) ([]delay.Header, error) {
	var headers []delay.Header
	for _, f := range h.given {
		key, value, has := strings.Cut(f.text, "=")
		switch {
		case f.binary:
			b, err := hex.DecodeString(strings.TrimPrefix(value, "0x"))
			if err != nil || !has || key == "" {
				return nil, fmt.Errorf("--header-binary is %q, must be k=HEX, such as delay-ms=00000000000007d0", f.text)
			}
			headers = append(headers, delay.Header{Key: []byte(key), Value: b})
		case key == "":
			return nil, fmt.Errorf("--header is %q, must be k=v", f.text)
		case !has:
			warnOfColon(c, key)
			headers = append(headers, delay.Header{Key: []byte(key)})
		default:
			headers = append(headers, delay.Header{Key: []byte(key), Value: []byte(value)})
		}
	}
	return headers, nil
}

func warnOfColon(c *cobra.Command, text string) {
	if key, value, found := strings.Cut(text, ":"); found && key != "" {
		command.Warn(c, fmt.Sprintf("--header %q has no =, so all of it is the name and the value is null; did you mean %s=%s?", text, key, strings.TrimSpace(value)))
	}
}

func hasHeader(headers []delay.Header, names ...string) bool {
	return slices.ContainsFunc(headers, func(h delay.Header) bool { return h.Value != nil && slices.Contains(names, string(h.Key)) })
}
