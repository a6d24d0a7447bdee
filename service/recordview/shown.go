package recordview

import (
	"cmp"
	"encoding/hex"
	"strconv"
	"strings"

	"delay-scheduler/internal/base/notation"
)

// Shown is a key, value or header, masked and formatted for display.
type Shown struct {
	Name   string `json:"name,omitempty"` // set only for a header
	Form   Form   `json:"form"`
	Text   string `json:"text,omitempty"`
	Size   int    `json:"size"` // the size in bytes before masking and formatting
	Masked bool   `json:"masked,omitempty"`
	Cut    bool   `json:"cut,omitempty"` // the text is truncated
	// Withheld is why the value is hidden entirely instead of field by field, such as "it is not JSON". Masked
	// is then set and Text is empty.
	Withheld string `json:"withheld,omitempty"`
	// KeyText is the record key or record name as a user can paste it into a command or filter. It is empty if Text can be used
	// as it is, or if the value is masked or truncated.
	KeyText string `json:"key_text,omitempty"`
	// SchemaID or SchemaGUID is set if a key or value names a schema of a Schema Registry.
	SchemaID     int    `json:"schema_id,omitempty"`
	SchemaGUID   string `json:"schema_guid,omitempty"`
	SchemaFormat string `json:"schema_format,omitempty"` // avro, protobuf or json
	SchemaName   string `json:"schema_name,omitempty"`   // the full name of the Avro type or Protobuf message
	Undecoded    string `json:"undecoded,omitempty"`     // why the whole of it, or one field, was not decoded
}

// Form is the format of Shown.Text.
type Form string

// The formats of Shown.Text.
const (
	FormNull   Form = "null"
	FormText   Form = "text"
	FormJSON   Form = "json" // indented
	FormNumber Form = "number"
	FormHex    Form = "hex"
)

// Schema returns a label for the schema of this key or value, such as "avro schema 7, shop.Payment". It returns ""
// if it has no schema.
func (s Shown) Schema() string {
	if s.SchemaID == 0 && s.SchemaGUID == "" {
		if s.Undecoded != "" {
			return "unknown schema"
		}
		return ""
	}
	text := strings.TrimSpace(s.SchemaFormat + " schema " + cmp.Or(s.SchemaGUID, strconv.Itoa(s.SchemaID)))
	if s.SchemaName != "" {
		text += ", " + s.SchemaName
	}
	return text
}

// Block returns Text for display on lines of its own. Hexadecimal becomes a dump with offsets and a text column.
func (s Shown) Block() string {
	if b, err := hex.DecodeString(s.Text); s.Form == FormHex && err == nil {
		return hex.Dump(b)
	}
	return s.Text
}

// ForPage truncates binary data to 8 KiB for a web page, because the hex dump (Shown.Block) is five times as large as the data.
func (s Shown) ForPage() Shown {
	const digits = 2 * (8 << 10)
	if s.Form == FormHex && len(s.Text) > digits {
		s.Text = s.Text[:digits]
		s.Cut = true
	}
	return s
}

// withKeyText sets s.KeyText, the text that a user can paste into a filter to select this key or record name. The field stays
// empty if the key is masked or truncated, or if s.Text can be pasted as it is.
func withKeyText(s Shown, key []byte) Shown {
	if text := notation.FormatKey(key); !s.Masked && !s.Cut && text != s.Text {
		s.KeyText = text
	}
	return s
}
