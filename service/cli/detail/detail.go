// Package detail prints the detail view of one record. It escapes all text and has no state.
package detail

import (
	"fmt"
	"io"
	"math"
	"strings"

	"delay-scheduler/service/cli/terminal"
	"delay-scheduler/service/recordview"
)

// Record prints a record's key, headers and value.
func Record(w io.Writer, key, value *recordview.Shown, headers []recordview.Shown) error {
	fmt.Fprintf(w, "%-13s %s\n", "key", formatKey(key))
	if key.Schema() != "" && key.KeyText != "" && key.Form == recordview.FormJSON {
		Fields(w, [][2]string{{"decoded key", oneLine(key.Text)}})
	}
	Fields(w, [][2]string{{"key schema", describeSchema(key)}, {"value schema", describeSchema(value)}})
	printHeaders(w, headers)
	fmt.Fprintf(w, "\nvalue, %s\n", describeValue(value))
	_, err := io.WriteString(w, formatBlock(value, "  "))
	return err
}

// Fields prints names and values, omitting empty values.
func Fields(w io.Writer, fields [][2]string) {
	for _, f := range fields {
		if f[1] != "" {
			fmt.Fprintf(w, "%-13s %s\n", f[0], terminal.Escape(f[1]))
		}
	}
}

func printHeaders(w io.Writer, headers []recordview.Shown) {
	if len(headers) == 0 {
		return
	}
	const limit = 30 // a longer name does not widen the column
	width := 0
	for i := range headers {
		width = max(width, min(len([]rune(terminal.Escape(headers[i].Name))), limit))
	}
	fmt.Fprintln(w, "\nheaders")
	for i := range headers {
		h := &headers[i]
		if h.KeyText == "" && strings.Contains(strings.TrimSpace(h.Text), "\n") { // a stack trace
			fmt.Fprintf(w, "  %s\n%s", terminal.Escape(h.Name), formatBlock(h, "    "))
			continue
		}
		fmt.Fprintf(w, "  %-*s  %s\n", width, terminal.Escape(h.Name), formatInline(h))
	}
}

// formatKey is like formatInline, but never shortens the key, because users copy it.
func formatKey(s *recordview.Shown) string {
	if s.KeyText == "" && s.Form == recordview.FormText && s.Text != "" && !s.Cut {
		return terminal.EscapeN(s.Text, math.MaxInt)
	}
	if s.KeyText == "" && s.Schema() != "" && s.Form == recordview.FormJSON {
		return terminal.EscapeN(oneLine(s.Text), math.MaxInt)
	}
	return formatInline(s)
}

// oneLine joins the lines of indented JSON.
func oneLine(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimSpace(line))
	}
	return b.String()
}

func describeSchema(s *recordview.Shown) string {
	if s.Undecoded != "" {
		return s.Schema() + ", not decoded: " + s.Undecoded
	}
	return s.Schema()
}

func formatInline(s *recordview.Shown) string {
	switch {
	case s.KeyText != "":
		return terminal.EscapeN(s.KeyText, math.MaxInt)
	case s.Withheld != "":
		return "<withheld: dead_letters.mask cannot be applied, because " + terminal.Escape(s.Withheld) + ">"
	case s.Masked && s.Text == "":
		return "<masked>"
	case s.Form == recordview.FormNull:
		return "<null>"
	case s.Size == 0:
		return "<empty>"
	case s.Form == recordview.FormHex:
		return "0x" + terminal.Escape(s.Text)
	}
	if s.Cut {
		return terminal.Escape(s.Text) + fmt.Sprintf("... (%d bytes)", s.Size)
	}
	return terminal.Escape(s.Text)
}

func formatBlock(s *recordview.Shown, indent string) string {
	if s.Form == recordview.FormNull || s.Size == 0 || s.Text == "" {
		return indent + formatInline(s) + "\n"
	}
	var b strings.Builder
	for line := range strings.Lines(s.Block()) {
		line = strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "    ")
		b.WriteString(indent + terminal.EscapeN(line, math.MaxInt) + "\n")
	}
	if s.Cut {
		b.WriteString(indent + "...\n")
	}
	return b.String()
}

func describeValue(s *recordview.Shown) string {
	text := terminal.Count(s.Size, "byte")
	if s.Form != recordview.FormNull && s.Size > 0 {
		text += " of " + string(s.Form)
	}
	if s.Cut {
		text += ", truncated"
	}
	if s.Masked && s.Text != "" {
		text += ", partly masked"
	}
	return text
}
