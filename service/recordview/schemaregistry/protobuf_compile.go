package schemaregistry

import (
	"context"
	"encoding/base64"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const protoRoot = "<schema>"

func compileProtobuf(ctx context.Context, text string, references []source) (func(frame) (codec, []byte, error), error) {
	texts := map[string]string{}
	for _, r := range references {
		texts[r.name] = r.text
	}
	texts[protoRoot] = text
	find := func(name string) (protocompile.SearchResult, error) {
		text, ok := texts[name]
		if !ok {
			text, ok = builtinProto(name)
		}
		if !ok {
			return protocompile.SearchResult{}, errors.New("the import " + name + " is not among the schema's references")
		}
		file, err := parseProto(name, text)
		return protocompile.SearchResult{Proto: file}, err
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.ResolverFunc(find)), MaxParallelism: 1}
	compiled, err := compiler.Compile(ctx, protoRoot)
	if err != nil {
		return nil, err
	}
	var files protoregistry.Files
	if err := register(&files, compiled[0]); err != nil {
		return nil, err
	}
	types := dynamicpb.NewTypes(&files)
	// A schema may consist of one public import. Its records then have the message types of the imported file.
	var file protoreflect.FileDescriptor = compiled[0]
	for file.Messages().Len() == 0 && file.Imports().Len() == 1 && file.Imports().Get(0).IsPublic {
		file = file.Imports().Get(0).FileDescriptor
	}
	return protoFile{file.Messages(), types, mapSyntax.MatchString(texts[file.Path()])}.open, nil
}

func register(files *protoregistry.Files, file protoreflect.FileDescriptor) error {
	if _, err := files.FindFileByPath(file.Path()); err == nil {
		return nil
	}
	for i := range file.Imports().Len() {
		if err := register(files, file.Imports().Get(i).FileDescriptor); err != nil {
			return err
		}
	}
	return files.RegisterFile(file)
}

// parseProto reads a .proto file, or the Base64 of its descriptor, which some serializers register instead.
func parseProto(name, text string) (*descriptorpb.FileDescriptorProto, error) {
	file := &descriptorpb.FileDescriptorProto{}
	if raw, err := base64.StdEncoding.DecodeString(text); err == nil && proto.Unmarshal(raw, file) == nil {
		file.Name = &name
		addJSONNames(file.GetMessageType())
		return file, nil
	}
	handler := reporter.NewHandler(nil)
	tree, err := parser.Parse(name, strings.NewReader(text), handler)
	if err != nil {
		return nil, err
	}
	// Skip validation, because registries return schemas that protoc would reject, such as those with "option map_entry = true".
	// simplifyOptions repairs them.
	result, err := parser.ResultFromAST(tree, false, handler)
	if err != nil {
		return nil, err
	}
	file = result.FileDescriptorProto()
	simplifyOptions(file.ProtoReflect())
	return file, nil
}

// addJSONNames gives each field without a JSON name its default one. Descriptors from generated code lack these names, and the
// Protobuf compiler would report the empty names as duplicates.
func addJSONNames(messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		for _, f := range m.GetField() {
			if f.JsonName == nil {
				f.JsonName = new(underscores.ReplaceAllStringFunc(f.GetName(), func(s string) string { return strings.ToUpper(strings.TrimLeft(s, "_")) }))
			}
		}
		addJSONNames(m.GetNestedType())
	}
}

var underscores = regexp.MustCompile(`_+.?`)

// simplifyOptions makes a parsed .proto file compilable. It drops custom options: they do not affect the encoding, and their
// definitions may be built into the registry and so unavailable here. It also applies "option map_entry = true", which
// Confluent's registry writes in place of the map<K, V> syntax.
func simplifyOptions(m protoreflect.Message) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.Message() == nil:
		case f.Name() == "uninterpreted_option":
			kept := 0
			for i := range v.List().Len() {
				o, _ := v.List().Get(i).Message().Interface().(*descriptorpb.UninterpretedOption)
				if message, ok := m.Interface().(*descriptorpb.MessageOptions); ok && o.GetName()[0].GetNamePart() == "map_entry" {
					message.MapEntry = new(o.GetIdentifierValue() == "true")
				} else if !slices.ContainsFunc(o.GetName(), (*descriptorpb.UninterpretedOption_NamePart).GetIsExtension) {
					v.List().Set(kept, v.List().Get(i))
					kept++
				}
			}
			v.List().Truncate(kept)
		case f.IsList():
			for i := range v.List().Len() {
				simplifyOptions(v.List().Get(i).Message())
			}
		default:
			simplifyOptions(v.Message())
		}
		return true
	})
}

// builtinProto returns the text of a .proto file that is built into Confluent's registry. Schemas import such a file without
// listing it as a reference, so it cannot be fetched.
func builtinProto(name string) (string, bool) {
	name = strings.Replace(name, "confluent/types/", "confluent/type/", 1) // Python's serializer uses the first path.
	body, ok := builtinTypes[name]
	pkg := strings.ReplaceAll(name[:max(0, strings.LastIndex(name, "/"))], "/", ".")
	return `syntax = "proto3"; package ` + pkg + "; " + body, ok
}

var builtinTypes = map[string]string{
	"confluent/meta.proto":         "", // The real file defines only custom options, which simplifyOptions drops.
	"confluent/type/decimal.proto": "message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }",
	"confluent/type/variant.proto": "message Variant { bytes metadata = 1; bytes value = 2; }",
	"google/type/calendar_period.proto": `enum CalendarPeriod { CALENDAR_PERIOD_UNSPECIFIED = 0; DAY = 1; WEEK = 2; FORTNIGHT = 3; MONTH = 4;
		QUARTER = 5; HALF = 6; YEAR = 7; }`,
	"google/type/color.proto": `import "google/protobuf/wrappers.proto";
		message Color { float red = 1; float green = 2; float blue = 3; google.protobuf.FloatValue alpha = 4; }`,
	"google/type/date.proto": "message Date { int32 year = 1; int32 month = 2; int32 day = 3; }",
	"google/type/datetime.proto": `import "google/protobuf/duration.proto"; message TimeZone { string id = 1; string version = 2; }
		message DateTime { int32 year = 1; int32 month = 2; int32 day = 3; int32 hours = 4; int32 minutes = 5; int32 seconds = 6; int32 nanos = 7;
		oneof time_offset { google.protobuf.Duration utc_offset = 8; TimeZone time_zone = 9; } }`,
	"google/type/dayofweek.proto": `enum DayOfWeek { DAY_OF_WEEK_UNSPECIFIED = 0; MONDAY = 1; TUESDAY = 2; WEDNESDAY = 3; THURSDAY = 4;
		FRIDAY = 5; SATURDAY = 6; SUNDAY = 7; }`,
	"google/type/decimal.proto":  "message Decimal { string value = 1; }",
	"google/type/expr.proto":     "message Expr { string expression = 1; string title = 2; string description = 3; string location = 4; }",
	"google/type/fraction.proto": "message Fraction { int64 numerator = 1; int64 denominator = 2; }",
	"google/type/interval.proto": `import "google/protobuf/timestamp.proto";
		message Interval { google.protobuf.Timestamp start_time = 1; google.protobuf.Timestamp end_time = 2; }`,
	"google/type/latlng.proto":         "message LatLng { double latitude = 1; double longitude = 2; }",
	"google/type/localized_text.proto": "message LocalizedText { string text = 1; string language_code = 2; }",
	"google/type/money.proto":          "message Money { string currency_code = 1; int64 units = 2; int32 nanos = 3; }",
	"google/type/month.proto": `enum Month { MONTH_UNSPECIFIED = 0; JANUARY = 1; FEBRUARY = 2; MARCH = 3; APRIL = 4; MAY = 5; JUNE = 6; JULY = 7;
		AUGUST = 8; SEPTEMBER = 9; OCTOBER = 10; NOVEMBER = 11; DECEMBER = 12; }`,
	"google/type/phone_number.proto": `message PhoneNumber { message ShortCode { string region_code = 1; string number = 2; }
		oneof kind { string e164_number = 1; ShortCode short_code = 2; } string extension = 3; }`,
	"google/type/postal_address.proto": `message PostalAddress { int32 revision = 1; string region_code = 2; string language_code = 3;
		string postal_code = 4; string sorting_code = 5; string administrative_area = 6; string locality = 7; string sublocality = 8;
		repeated string address_lines = 9; repeated string recipients = 10; string organization = 11; }`,
	"google/type/quaternion.proto": "message Quaternion { double x = 1; double y = 2; double z = 3; double w = 4; }",
	"google/type/timeofday.proto":  "message TimeOfDay { int32 hours = 1; int32 minutes = 2; int32 seconds = 3; int32 nanos = 4; }",
}
